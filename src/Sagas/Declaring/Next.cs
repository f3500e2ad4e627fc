using System.Diagnostics.CodeAnalysis;

namespace AspireRedis.Coordination;

/// <summary>Creates the result of a step. Immutable.</summary>
[SuppressMessage("Naming", "CA1716", Justification = "It is a keyword only in Visual Basic.")]
public sealed record Next
{
    internal Next()
    {
    }

    internal object? State { get; init; }

    internal string? Step { get; init; }

    internal string? FailureReason { get; init; }

    internal bool IsFinish { get; init; }

    internal bool IsNewRound { get; init; }

    internal TimeSpan Delay { get; init; }

    /// <summary>Gets the function that returns the real result inside the commit; null if this is the result.</summary>
    internal Func<object, IRedisTransaction, Task<Next>>? DecideAsync { get; init; }

    /// <summary>Stores the state, and continues with the following step. After the last step, the saga is completed.</summary>
    public static Next<T> Continue<T>(T state)
        where T : class
        => With(state);

    /// <summary>Stores the state, and continues the current round with the named step, which may be this one or an earlier one.</summary>
    /// <remarks>
    /// If the round lacks that step, it continues with the steps of the current release. The saga is stuck instead if a retired step
    /// has succeeded in the round. It is also stuck before it would repeat a step whose work a pivot has made final.
    /// </remarks>
    public static Next<T> GoTo<T>(string step, T state)
        where T : class
    {
        ArgumentException.ThrowIfNullOrEmpty(step);
        return With(state) with { Step = step };
    }

    /// <summary>Stores the state, makes all earlier work final, and begins a new round at the first step.</summary>
    /// <remarks>
    /// No earlier step is ever undone, not even one that has failed. The new round has no pivot yet, and has new idempotency keys.
    /// It runs the steps that this instance declares, even if it first waits and a release changes them.
    /// The id, the headers, the unconsumed signals and the timeline stay. To wait first, call <see cref="Next{T}.After"/>.
    /// </remarks>
    public static Next<T> ContinueAsNew<T>(T state)
        where T : class
        => With(state) with { IsNewRound = true };

    /// <summary>Stores the state, and completes the saga without its remaining steps.</summary>
    public static Next<T> Finish<T>(T state)
        where T : class
        => With(state) with { IsFinish = true };

    /// <summary>Fails without a retry. This step is undone first, and then the earlier steps of the round in reverse.</summary>
    /// <remarks>After a pivot, nothing is undone. The saga is then stuck, unless the step has an <c>onFailure</c>.</remarks>
    public static Next Fail(string reason)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(reason);
        return new Next { FailureReason = reason };
    }

    private static Next With(object state)
    {
        ArgumentNullException.ThrowIfNull(state);
        return new Next { State = state };
    }
}

/// <summary>The result of a step; see <see cref="Next"/>. Immutable.</summary>
/// <typeparam name="T">The state of the saga.</typeparam>
[SuppressMessage("Naming", "CA1716", Justification = "It is a keyword only in Visual Basic.")]
[SuppressMessage("Usage", "CA2225", Justification = "The methods of Next are the named alternatives.")]
public sealed record Next<T>
    where T : class
{
    private Next(Next untyped) => Untyped = untyped;

    internal Next Untyped { get; }

    /// <summary>Converts the result of <see cref="Next.Fail"/>.</summary>
    public static implicit operator Next<T>(Next next) => new(next);

    /// <summary>Does the same as <see cref="Next.Continue"/>.</summary>
    public static implicit operator Next<T>(T state) => Next.Continue(state);

    /// <summary>Returns a result that makes the saga wait before it continues.</summary>
    /// <param name="delay">The time to wait, up to ten years. If it is not positive, the saga continues at once.</param>
    public Next<T> After(TimeSpan delay)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(delay, SagaDefinition.MaxWait);
        return Untyped with { Delay = delay };
    }
}
