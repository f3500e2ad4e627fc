using System.Runtime.CompilerServices;

namespace AspireRedis.Testing;

/// <summary>One call of a handler, which may be sleeping on a <see cref="TestClock"/>.</summary>
/// <remarks>Use the properties only under the lock of <see cref="MemoryState"/>.</remarks>
internal sealed class RunningWork(MemoryState state, OpenEntry? entry = null)
{
    private static readonly AsyncLocal<RunningWork?> s_current = new();

    private readonly List<(Task Delay, DateTimeOffset End)> _delays = [];
    private readonly List<DateTimeOffset> _timers = [];
    private int _writes;

    public static RunningWork? Current
    {
        get => s_current.Value;
        set => s_current.Value = value;
    }

    /// <summary>
    /// Gets a value indicating whether the handler is waiting for the clock, so that a test must not wait for it.
    /// </summary>
    public bool IsAsleep => _delays.Exists(sleep => IsAwaited(sleep.Delay) && sleep.End > state.Now);

    /// <summary>Gets the times at which the handler wakes up or is cancelled.</summary>
    public IEnumerable<DateTimeOffset> Deadlines => IsAsleep ? _timers.Where(deadline => deadline > state.Now) : [];

    /// <summary>Counts a write, and returns true if it must fail. Each attempt completes one more than the one before.</summary>
    public bool TryFailWrite()
    {
        _writes++;
        if (entry is null || entry.HasProvokedFault || _writes <= entry.ProvokedFaults)
        {
            return false;
        }

        entry.ProvokedFaults++;
        entry.HasProvokedFault = true;
        return true;
    }

    /// <summary>Notes a timer that the handler has created.</summary>
    /// <param name="end">The time at which the timer fires.</param>
    /// <param name="delay">The task of a <c>Task.Delay</c>; null for other timers, such as timeouts.</param>
    public void AddTimer(DateTimeOffset end, Task? delay)
    {
        state.Change(() =>
        {
            _timers.RemoveAll(time => time <= state.Now);
            _timers.Add(end);
            _delays.RemoveAll(sleep => sleep.Delay.IsCompleted);
            if (delay is not null)
            {
                _delays.Add((delay, end));
            }
        });
    }

    // Task.Delay creates its timer first, and then subscribes to its cancellation token. In between, a timeout cannot
    // cancel the delay. Once the handler awaits the delay, both steps are done.
    private static bool IsAwaited(Task delay) => ContinuationOf(delay) is not (null or List<object> { Count: 0 }) && !delay.IsCompleted;

    // No public member tells whether a task is awaited. This field holds an empty list after the waiter has given up.
    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "m_continuationObject")]
    private static extern ref object? ContinuationOf(Task task);
}
