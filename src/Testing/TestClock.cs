using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Testing;

/// <summary>
/// A fake clock that lets <see cref="InMemoryRedis.AdvanceAsync"/> wake handlers that call <c>Task.Delay</c> with it.
/// </summary>
/// <remarks>
/// <see cref="InMemoryRedis"/> does not wait for a handler while it awaits such a delay, even if the handler does
/// other work in parallel. Safe for concurrent use.
/// </remarks>
public sealed class TestClock : FakeTimeProvider
{
    /// <summary>Initializes a clock that starts at midnight UTC on 1 January 2000.</summary>
    public TestClock()
    {
    }

    /// <summary>Initializes a clock that starts at a given time.</summary>
    /// <param name="start">The initial time.</param>
    public TestClock(DateTimeOffset start)
        : base(start)
    {
    }

    /// <inheritdoc/>
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = base.CreateTimer(callback, state, dueTime, period);

        // Only the type of the state distinguishes a delay from a timeout, which runs while its handler is working.
        var isDelay = state?.GetType().Name.StartsWith("DelayPromise", StringComparison.Ordinal) == true;
        RunningWork.Current?.AddTimer(GetUtcNow() + dueTime, isDelay ? state as Task : null);
        return timer;
    }
}
