using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Describes one attempt of a step or of its undo. Not safe for concurrent use.</summary>
public sealed class StepContext
{
    /// <summary>Gets the id of the saga.</summary>
    public required string SagaId { get; init; }

    /// <summary>
    /// Gets a UUID that is the same in all attempts of the step, and in its undo. If the saga returns to the step,
    /// the key is new.
    /// </summary>
    public required string IdempotencyKey { get; init; }

    /// <summary>Gets the name of the step.</summary>
    public string Step { get; init; } = "";

    /// <inheritdoc cref="SagaInfo.Attempt"/>
    public int Attempt { get; init; } = 1;

    /// <inheritdoc cref="SagaInfo.UndoReason"/>
    public string? UndoReason { get; init; }

    /// <summary>Gets a value indicating whether the step that is being undone had succeeded and stored its state.</summary>
    public bool HasStepSucceeded { get; init; }

    /// <summary>Gets the headers that each <see cref="IHeaderSource"/> has added to the start of the saga.</summary>
    public IReadOnlyDictionary<string, string> Headers { get; init; } = StreamFields.NoHeaders;

    internal List<Func<IRedisTransaction, Task>> Changes { get; } = [];

    [SuppressMessage("Performance", "CA1859", Justification = "The class belongs to a higher layer.")]
    internal IStepCommit? Commit { private get; init; }

    /// <summary>Adds changes to the commit that follows when the step or the undo returns. They take effect once.</summary>
    /// <param name="changes">A function without side effects. If it throws, the attempt has failed.</param>
    /// <exception cref="InvalidOperationException">The caller is already inside a transaction, or the step commits in SQL.</exception>
    public void OnCommit(Func<IRedisTransaction, Task> changes)
    {
        ArgumentNullException.ThrowIfNull(changes);
        if (KeyTransaction.IsInsideFunction)
        {
            throw Misuse.Create("This code is already in a transaction. Use that instead of OnCommit.");
        }

        if (Commit is { HasBegun: true })
        {
            throw CreateTwoCommitsException();
        }

        Changes.Add(changes);
    }

    /// <inheritdoc cref="OnCommit(Func{IRedisTransaction, Task})"/>
    public void OnCommit(Action<IRedisTransaction> changes) => OnCommit(TransactionFunction.From(changes));

    /// <summary>Returns the step's commit in an inbox, and refuses <c>OnCommit</c> from now on.</summary>
    internal IStepCommit BeginInboxCommit()
    {
        if (Commit is null)
        {
            throw new InvalidOperationException("The library has not created this context. To test a step, use UseInMemoryRedis.");
        }

        if (Changes.Count > 0 || KeyTransaction.IsInsideFunction)
        {
            throw CreateTwoCommitsException();
        }

        Commit.HasBegun = true;
        return Commit;
    }

    private static InvalidOperationException CreateTwoCommitsException() => Misuse.Create(
        "A step that commits in SQL cannot also change Redis with OnCommit or as an ITransactionalStep, because a crash could "
        + "separate the two. Publish through the outbox, or use another step.");
}
