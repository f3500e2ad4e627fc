namespace AspireRedis.Coordination.Common;

/// <summary>A real clock whose timers fire on one dedicated thread, the deadline thread. A starved pool cannot delay them.</summary>
/// <remarks>
/// A callback that blocks delays the deadlines of the whole process. It must therefore run no application code, which
/// includes loggers and the callbacks of tokens. Use <see cref="CancellationSignal"/> and <see cref="RunElsewhere"/>.
/// Safe for concurrent use.
/// </remarks>
internal sealed class DeadlineClock : TimeProvider
{
    private static readonly TimeSpan s_maxSleep = TimeSpan.FromSeconds(1);
    private static readonly DeadlineClock s_instance = new();

    private readonly object _lock = new();
    private readonly SortedSet<DeadlineTimer> _timers = [];
    private readonly Thread _thread;
    private long _timerCount;

    // The time at which the waiting thread looks at the timers again. Only an earlier timer must wake it.
    private TimeSpan _wakeAt;

    private DeadlineClock()
    {
        _thread = Background.Start(() => new Thread(FireTimers) { IsBackground = true, Name = "Redis deadlines" });
        _thread.UnsafeStart();
    }

    /// <summary>Gets a value indicating whether the caller runs on the deadline thread.</summary>
    public static bool IsCurrentThread => Thread.CurrentThread == s_instance._thread;

    private static TimeSpan Now => System.GetElapsedTime(0);

    /// <summary>Returns the clock on which to create the timer of a deadline. A fake clock keeps its own timers.</summary>
    public static TimeProvider For(TimeProvider clock)
        => clock == System || !HasOwnTimers(clock) ? s_instance : clock;

    /// <summary>Runs code that may call the application: at once, or on the thread pool if this is the deadline thread.</summary>
    /// <remarks>Its exceptions are ignored, because they would end the process.</remarks>
    public static void RunElsewhere(Action action)
    {
        if (IsCurrentThread)
        {
            ThreadPool.UnsafeQueueUserWorkItem(Run, action, preferLocal: false);
            return;
        }

        Run(action);

        static void Run(Action action) => SafeTelemetry.IgnoreFailure(action, static action => action());
    }

    /// <summary>Creates a timer that fires once. It ignores <paramref name="period"/>.</summary>
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        ITimer timer = new DeadlineTimer(this, Interlocked.Increment(ref _timerCount), callback, state);
        timer.Change(dueTime, period);
        return timer;
    }

    // Some applications derive a clock only to change the date or the time zone.
    private static bool HasOwnTimers(TimeProvider clock)
    {
        var createTimer = clock.CreateTimer;
        return createTimer.Method.DeclaringType != typeof(TimeProvider);
    }

    private void FireTimers()
    {
        while (true)
        {
            WaitForNextTimer().Fire();
        }
    }

    private DeadlineTimer WaitForNextTimer()
    {
        lock (_lock)
        {
            while (true)
            {
                var now = Now;
                var next = _timers.Min;
                if (next?.DueAt <= now)
                {
                    _timers.Remove(next);
                    return next;
                }

                // Without this limit, each new timer would have to wake the thread if the previous one was already disposed.
                var latest = now + s_maxSleep;
                _wakeAt = next?.DueAt < latest ? next.DueAt : latest;
                Monitor.Wait(_lock, (int)Math.Ceiling((_wakeAt - now).TotalMilliseconds));
            }
        }
    }

    private sealed class DeadlineTimer(DeadlineClock clock, long number, TimerCallback callback, object? state)
        : ITimer, IComparable<DeadlineTimer>
    {
        private readonly long _number = number;
        private bool _isDisposed;

        public TimeSpan DueAt { get; private set; }

        public void Fire() => callback(state);

        bool ITimer.Change(TimeSpan dueTime, TimeSpan period)
        {
            lock (clock._lock)
            {
                if (_isDisposed)
                {
                    return false;
                }

                clock._timers.Remove(this);
                if (dueTime == Timeout.InfiniteTimeSpan)
                {
                    return true;
                }

                DueAt = Now + dueTime;
                clock._timers.Add(this);
                if (DueAt < clock._wakeAt)
                {
                    Monitor.Pulse(clock._lock);
                }

                return true;
            }
        }

        public void Dispose()
        {
            lock (clock._lock)
            {
                _isDisposed = true;
                clock._timers.Remove(this);
            }
        }

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }

        public int CompareTo(DeadlineTimer? other) => (DueAt, _number).CompareTo((other!.DueAt, other._number));
    }
}
