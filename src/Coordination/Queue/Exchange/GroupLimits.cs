using System.Threading.RateLimiting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Queue;

/// <summary>Enforces the limits that all instances, streams and shards of a group share.</summary>
/// <remarks>
/// A partition acquires permits while its queue has work, and asks for one run for each permit. Events therefore wait
/// for these limits in the queue too.
/// </remarks>
internal sealed class GroupLimits(
    IRateLimiters limiters,
    GroupContext group,
    StreamPart part,
    Action wake,
    CancellationToken stopped) : IDisposable
{
    /// <summary>The names of the rate limits. Each group is a partition of them.</summary>
    public static readonly string[] Policies = [ConcurrencyPolicy, RatePolicy];

    private const string ConcurrencyPolicy = "group-concurrency";
    private const string RatePolicy = "group-rate";
    private const string Work = "get a permit";

    // A busy consumer must not hold rate-limit permits that other consumers could use.
    private static readonly TimeSpan s_maxUnusedTime = TimeSpan.FromMilliseconds(100);

    private readonly RateLimiter? _concurrency = Create(limiters, group.Options, ConcurrencyOf(group.Options));
    private readonly RateLimiter? _rate = Create(limiters, group.Options, RateOf(group.Options));
    private readonly List<Permit> _granted = [];
    private Task _currentCall = Task.CompletedTask;
    private int _requested;

    public async Task<ExchangeReply> ExchangeAsync(
        ExchangeRequest request,
        Func<ExchangeRequest, Task<ExchangeReply>> sendAsync)
    {
        var call = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var permits = TakePermits(request.Workers, call.Task);
        try
        {
            var reply = await sendAsync(request with { Workers = permits.Count }).ConfigureAwait(false);
            foreach (var run in reply.Runs)
            {
                var running = permits.Pop().Running;
                run.Permit = running;

                // A permit expires during a long outage, and another handler can then get it.
                (running as DecidedLease)?.Lost?.OnCancel(() => run.CutOff());
            }

            var idleWorkers = request.Workers - reply.Runs.Count;
            if (!reply.HasMore || idleWorkers == 0)
            {
                return reply;
            }

            // An unused permit of the rate is lost, so the number of requests grows only while all permits are used.
            var wanted = Math.Clamp(2 * reply.Runs.Count, 1, Math.Min(idleWorkers, group.Options.MaxAwaitingPermit));
            for (var count = Volatile.Read(ref _requested); count < wanted; count++)
            {
                _ = RequestAsync();
            }

            // The next permit wakes the consumer.
            return reply with { HasMore = false, HasCaughtUp = false };
        }
        finally
        {
            call.SetResult();
            foreach (var unused in permits)
            {
                unused.Running?.Dispose();
            }
        }
    }

    private Stack<Permit> TakePermits(int count, Task call)
    {
        lock (_granted)
        {
            _currentCall = call;
            var taken = new Stack<Permit>(_granted.Take(count));
            _granted.RemoveRange(0, taken.Count);
            return taken;
        }
    }

    private async Task RequestAsync()
    {
        Interlocked.Increment(ref _requested);
        Permit permit;
        try
        {
            permit = new Permit(await AcquireAsync(stopped).ConfigureAwait(false));
            group.Failures.Clear(part, Work);
        }
        catch (Exception e)
        {
            // The next heartbeat tries again.
            group.Failures.Report(part, Work, e, stopped.IsCancellationRequested ? LogLevel.Debug : LogLevel.Warning);
            return;
        }
        finally
        {
            Interlocked.Decrement(ref _requested);
        }

        Task currentCall;
        lock (_granted)
        {
            _granted.Add(permit);
            currentCall = _currentCall;
        }

        // The consumer can use the permit only in its next call, so it must not expire during the current one.
        wake();
        await currentCall.WaitAsync(group.Options.MinIdle, stopped).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await Task.Delay(s_maxUnusedTime, stopped).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_granted)
        {
            if (_granted.Remove(permit))
            {
                permit.Running?.Dispose();
            }
        }
    }

    /// <summary>Waits until a handler may start. The caller disposes the result when the handler has ended.</summary>
    /// <exception cref="InvalidOperationException">Redis is unavailable, or rejects the limiter's script.</exception>
    private async ValueTask<IDisposable?> AcquireAsync(CancellationToken cancellationToken)
    {
        // The rate permit is acquired last. Otherwise, handlers could collect their permits while they wait, and then
        // start all at once.
        var running = await AcquireAsync(_concurrency, cancellationToken).ConfigureAwait(false);
        try
        {
            var permit = await AcquireAsync(_rate, cancellationToken).ConfigureAwait(false);
            permit?.Dispose();
            return running;
        }
        catch
        {
            running?.Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        _concurrency?.Dispose();
        _rate?.Dispose();
    }

    private static ConcurrencyLimit? ConcurrencyOf(ConsumerGroupOptions options)
    {
        if (options.MaxGroupConcurrency is not { } handlers)
        {
            return null;
        }

        return new() { Policy = ConcurrencyPolicy, PermitLimit = handlers, LeaseTtl = options.MinIdle };
    }

    /// <summary>Returns a token bucket with room for 100 ms worth of permits, and for at least one.</summary>
    private static TokenBucketLimit? RateOf(ConsumerGroupOptions options)
    {
        if (options.MaxGroupRate is not { } rate)
        {
            return null;
        }

        var burst = Math.Max(1, (int)(rate / 10));
        return new()
        {
            Policy = RatePolicy,
            TokenLimit = burst,
            TokensPerPeriod = burst,
            ReplenishmentPeriod = TimeSpan.FromSeconds(burst / rate),
        };
    }

    private static RateLimiter? Create(IRateLimiters limiters, ConsumerGroupOptions options, RedisRateLimit? limit)
    {
        if (limit is null)
        {
            return null;
        }

        var waiting = limit with
        {
            QueueLimit = options.MaxConcurrency,
            QueueTimeout = TimeSpan.FromDays(1),
            DecisionTimeout = RedisPrimary.DefaultRetryTimeout,
            WhenUnavailable = UnavailableBehavior.Refuse,
            EvenIfFull = true,
        };
        return limiters.Create(waiting, options.Group);
    }

    private static async ValueTask<RateLimitLease?> AcquireAsync(
        RateLimiter? limiter,
        CancellationToken cancellationToken)
    {
        if (limiter is null)
        {
            return null;
        }

        var permit = await limiter.AcquireAsync(1, cancellationToken).ConfigureAwait(false);
        if (!permit.IsAcquired)
        {
            throw new InvalidOperationException(
                "Redis has not granted a permit for the group's MaxGroupRate or MaxGroupConcurrency.");
        }

        return permit;
    }

    private sealed class Permit(IDisposable? running)
    {
        /// <summary>Gets the permit of the limit on concurrency; null if the group has only a rate.</summary>
        public IDisposable? Running => running;
    }
}
