using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Shows whether the final commit of a handler or a job took effect, and what its function returned. Immutable.</summary>
/// <typeparam name="TResult">The type that the function returns.</typeparam>
public sealed class FinalCommitResult<TResult>
{
    private const string NoBoolean
        = "The function passed to CommitAsync has a result, so CommitAsync returns two values. "
        + "Read HasCommitted to learn whether this call has committed, and Result for the value of the function.";

    private readonly TResult _result;

    internal FinalCommitResult(bool hasCommitted, TResult result)
    {
        HasCommitted = hasCommitted;
        _result = result;
    }

    /// <summary>Gets a value indicating whether this call has committed. It is false for a duplicate, which changes nothing.</summary>
    public bool HasCommitted { get; }

    /// <summary>Gets the value that the function returned in the run that was committed.</summary>
    /// <exception cref="InvalidOperationException"><see cref="HasCommitted"/> is false.</exception>
    public TResult Result
    {
        get
        {
            if (!HasCommitted)
            {
                throw Misuse.Create(
                    "This call of CommitAsync has no result, because the work was already handled. "
                    + "Check HasCommitted before you read Result.");
            }

            return _result;
        }
    }

    /// <summary>Makes the compiler name the two properties when code treats this object as a <see cref="bool"/>.</summary>
    /// <param name="result">The result of a final commit.</param>
    [Obsolete(NoBoolean, error: true)]
    [SuppressMessage("Design", "CA1065", Justification = "No code can call it.")]
    [SuppressMessage("Usage", "CA2225", Justification = "No code can call it.")]
    public static implicit operator bool(FinalCommitResult<TResult> result) => throw new NotSupportedException(NoBoolean);
}
