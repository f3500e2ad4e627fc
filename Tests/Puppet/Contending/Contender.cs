using AspireRedis.Coordination;
using AspireRedis.Puppet.Contending.Locks;
using StackExchange.Redis;

namespace AspireRedis.Puppet.Contending;

/// <summary>Runs a script that writes while it holds a lease, and returns the lease's fencing token.</summary>
internal delegate Task<long> WriteUnderLease(string resource, string write, TimeSpan wait, CancellationToken cancellationToken);

/// <summary>
/// A client that repeatedly acquires a lock, writes to the store and releases the lock. It records each step. In half of the attempts, it
/// writes without checking whether it still holds the lock. The store must then reject the write if the lock was lost.
/// </summary>
internal sealed class Contender(
    ClientOptions options, int number, ILock leases, WriteUnderLease? writeUnderLease, Store store, QueueListener queue, HistoryLog log)
{
    // Longer than a failover plus the expiry of a crashed holder's lease. A call that waits for this long has lost its turn.
    private static readonly TimeSpan s_waitBound = TimeSpan.FromSeconds(90);

    private readonly Random _random = new(unchecked((options.Seed * 31) + number));
    private readonly string _name = $"{options.Process}.{number}";
    private int _attempts;

    public async Task RunAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            var resource = options.Resources[_random.Next(options.Resources.Count)];
            await AttemptAsync(new HistoryEvent(0, default) { Attempt = $"{_name}.{++_attempts}", Resource = resource, Detail = _name });
            await Task.Delay(_random.Next(60), stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task AttemptAsync(HistoryEvent attempt)
    {
        if (writeUnderLease is not null && _random.Next(3) == 0)
        {
            await WriteUnderLeaseAsync(attempt, writeUnderLease);
            return;
        }
        if (await WaitAsync(attempt, (wait, cancellationToken) => leases.TryAcquireAsync(attempt.Resource!, wait, cancellationToken))
            is not { } hold)
        {
            return;
        }
        attempt = attempt with { Token = hold.Token };
        Record(HistoryEventKind.Acquired, hold);
        using var lost = hold.Lost.UnsafeRegister(_ => Record(HistoryEventKind.Lost), null);
        var careless = _random.Next(2) == 0;
        var steps = 1 + _random.Next(2);
        // Occasionally holds the lease for longer than its TTL, so that the lease must be renewed.
        var isRenewed = options.Lock is LockKind.Lease or LockKind.MemoryLease or LockKind.LeaseWithoutFencing or LockKind.Redlock;
        var pause = isRenewed && _random.Next(1000) == 0
            ? TimeSpan.FromMilliseconds(options.TtlMilliseconds * 1.3 / steps)
            : TimeSpan.FromMilliseconds(2 + _random.Next(10));
        for (var step = 1; step <= steps; step++)
        {
            await Task.Delay(pause);
            var believes = Ask(hold);
            if (believes || careless)
            {
                await WriteAsync(attempt with { Write = $"{attempt.Attempt}.{step}" });
            }
        }
        Ask(hold);
        Record(HistoryEventKind.ReleaseInvoked);
        try
        {
            await hold.DisposeAsync();
        }
        catch (RedisException)
        {
            // Only a polling lock throws an exception here. The lock then expires after its TTL.
        }
        Record(HistoryEventKind.Released);

        bool Ask(IHold asked)
        {
            var at = HistoryLog.Now;
            var believes = asked.IsHeld;
            Record(believes ? HistoryEventKind.Believes : HistoryEventKind.Lost, believes ? asked : null, at);
            return believes;
        }

        void Record(HistoryEventKind kind, IHold? believed = null, long? at = null)
        {
            // Reads the clock before the remaining time. If the process is paused between the two calls, the recorded expiry time is too
            // early, but never too late.
            var now = at ?? HistoryLog.Now;
            log.Write(attempt with { At = now, Kind = kind, Until = believed is null ? null
                : now + (long)believed.Remaining.TotalNanoseconds });
        }
    }

    private async Task WriteUnderLeaseAsync(HistoryEvent attempt, WriteUnderLease write)
    {
        var id = $"{attempt.Attempt}.1";
        if (await WaitAsync(attempt, RunAsync) is { } token)
        {
            log.Write(attempt with { At = HistoryLog.Now, Kind = HistoryEventKind.Ran, Write = id, Token = (long)token });
        }

        async Task<object?> RunAsync(TimeSpan wait, CancellationToken cancellationToken)
        {
            log.Write(attempt with { At = HistoryLog.Now, Kind = HistoryEventKind.WriteInvoked, Write = id });
            try
            {
                return await write(attempt.Resource!, id, wait, cancellationToken);
            }
            catch (LeaseNotAcquiredException)
            {
                return null;
            }
        }
    }

    /// <summary>Calls a method that waits for a lock, and records the outcome.</summary>
    /// <returns>The method's result, or null if the lock was not acquired.</returns>
    private async Task<T?> WaitAsync<T>(HistoryEvent attempt, Func<TimeSpan, CancellationToken, Task<T?>> acquire)
        where T : class
    {
        // Some calls have a short time limit, and some are cancelled while they wait.
        var wait = _random.Next(12) == 0 ? TimeSpan.FromMilliseconds(_random.Next(200)) : s_waitBound;
        using var cancelling = new CancellationTokenSource();
        if (_random.Next(25) == 0)
        {
            cancelling.CancelAfter(_random.Next(150));
        }
        log.Write(attempt with { At = HistoryLog.Now, Kind = HistoryEventKind.Invoked,
            Until = HistoryLog.Now + (long)wait.TotalNanoseconds });
        try
        {
            var acquired = await queue.ListenAsync(
                () => log.Write(attempt with { At = HistoryLog.Now, Kind = HistoryEventKind.Queued }),
                () => acquire(wait, cancelling.Token));
            if (acquired is null)
            {
                log.Write(attempt with { At = HistoryLog.Now, Kind = HistoryEventKind.GaveUp });
            }
            return acquired;
        }
        catch (OperationCanceledException) when (cancelling.IsCancellationRequested)
        {
            log.Write(attempt with { At = HistoryLog.Now, Kind = HistoryEventKind.Cancelled });
        }
        catch (Exception e)
        {
            log.Write(attempt with { At = HistoryLog.Now, Kind = HistoryEventKind.Failed, Detail = $"{e.GetType().Name}: {e.Message}" });
            await Task.Delay(100);
        }
        return null;
    }

    private async Task WriteAsync(HistoryEvent write)
    {
        log.Write(write with { At = HistoryLog.Now, Kind = HistoryEventKind.WriteInvoked });
        HistoryEventKind outcome;
        try
        {
            outcome = await store.WriteAsync(write.Resource!, write.Token!.Value, write.Write!) ? HistoryEventKind.WriteAccepted
                : HistoryEventKind.WriteRefused;
        }
        catch (Exception e)
        {
            outcome = HistoryEventKind.WriteUnknown;
            write = write with { Detail = $"{e.GetType().Name}: {e.Message}" };
        }
        log.Write(write with { At = HistoryLog.Now, Kind = outcome });
    }
}
