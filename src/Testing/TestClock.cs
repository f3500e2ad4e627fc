using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Testing;

/// <summary>
/// A fake clock that lets <see cref="InMemoryRedis.AdvanceAsync"/> wake handlers that call <c>Task.Delay</c> with it.
/// </summary>
/// <remarks>
/// <see cref="InMemoryRedis"/> does not wait for a handler while such a delay is pending and no thread runs the
/// handler's code. Safe for concurrent use.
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
        if (RunningWork.Current is not { } work)
        {
            return timer;
        }

        // Only a delay puts a handler to sleep. A timeout runs while its handler is working.
        var end = GetUtcNow() + dueTime;
        var delay = DelayTimer.IsDelay(callback) ? new DelayTimer(timer, end) : null;
        work.AddTimer(end, delay);
        return delay ?? timer;
    }
}
