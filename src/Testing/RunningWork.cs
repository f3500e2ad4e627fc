namespace AspireRedis.Testing;

/// <summary>One call of a handler, which may be sleeping on a <see cref="TestClock"/>.</summary>
/// <remarks>Use the properties only under the lock of <see cref="MemoryState"/>.</remarks>
internal sealed class RunningWork(MemoryState state, OpenEntry? entry = null) : IDisposable
{
    private static readonly AsyncLocal<RunningWork?> s_current = new(CountThreads);

    private readonly List<DelayTimer> _delays = [];
    private readonly List<DateTimeOffset> _timers = [];
    private int _writes;

    // The number of threads that are running the handler's code.
    private int _threads;
    private volatile bool _hasEnded;

    public static RunningWork? Current => s_current.Value;

    /// <summary>
    /// Gets a value indicating whether the handler is waiting for the clock, so that a test must not wait for it.
    /// </summary>
    /// <remarks>
    /// <c>Task.Delay</c> creates its timer first, and then subscribes to its token. In between, a timeout cannot cancel
    /// the delay. Once the handler has released its thread, both steps are done.
    /// </remarks>
    public bool IsAsleep => Volatile.Read(ref _threads) == 0 && HasPendingDelay;

    public bool HasPendingDelay => !_hasEnded && _delays.Exists(delay => delay.IsPendingAt(state.Now));

    /// <summary>Gets the times at which the handler wakes up or is cancelled.</summary>
    public IEnumerable<DateTimeOffset> Deadlines => IsAsleep ? _timers.Where(deadline => deadline > state.Now) : [];

    /// <summary>Sets <see cref="Current"/> to this instance. Dispose it when the handler has returned.</summary>
    public RunningWork Begin()
    {
        s_current.Value = this;
        return this;
    }

    public void Dispose() => _hasEnded = true;

    public bool BelongsTo(MemoryState other) => state == other;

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
    /// <param name="delay">The timer of a <c>Task.Delay</c>; null for other timers, such as timeouts.</param>
    public void AddTimer(DateTimeOffset end, DelayTimer? delay)
    {
        state.Change(() =>
        {
            _timers.RemoveAll(time => time <= state.Now);
            _timers.Add(end);
            _delays.RemoveAll(earlier => !earlier.IsPendingAt(state.Now));
            if (delay is not null)
            {
                _delays.Add(delay);
            }
        });
    }

    /// <summary>Runs whenever a thread enters or leaves the code of a handler, for example at an await.</summary>
    private static void CountThreads(AsyncLocalValueChangedArgs<RunningWork?> change)
    {
        if (change.CurrentValue is { } entered)
        {
            Interlocked.Increment(ref entered._threads);
        }

        if (change.PreviousValue is { } left)
        {
            Interlocked.Decrement(ref left._threads);
        }
    }
}
