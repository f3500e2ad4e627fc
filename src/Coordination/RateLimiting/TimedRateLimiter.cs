using System.Buffers.Binary;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Enforces a <see cref="TimedRateLimit"/> for one partition. Callers in this process are served in order of arrival. A
/// rejection from Redis includes the time until permits are available, and the limiter does not call Redis again before
/// then.
/// </summary>
internal sealed class TimedRateLimiter(
    RedisDeployment deployment,
    ScriptGroup group,
    TimedRateLimit limit,
    string key,
    Func<RedisAvailability> availabilityOf,
    LocalLimits locals,
    RateLimitMetrics metrics,
    TimeProvider clock,
    ILogger logger)
    : RedisRateLimiter(limit, key, availabilityOf, locals, metrics, clock)
{
    // Task.Delay has a maximum duration, so the limiter splits a long wait into several delays.
    private static readonly TimeSpan s_maxSleep = TimeSpan.FromHours(1);

    private static readonly TimeSpan s_blockLifetime = TimeSpan.FromSeconds(1);

    // A caller that floods the service is rejected without a call to Redis. If rejections were reused for longer,
    // callers would miss permits that others have returned in the meantime.
    private static readonly TimeSpan s_refusalLifetime = TimeSpan.FromMilliseconds(100);

    private readonly RedisKey[] _keys = [key];
    private CancellationTokenSource? _sleep;
    private PermitBlock? _block;
    private Refusal? _refusal;
    private int _isTakingBlock;
    private bool _isServing;

    protected override RateLimitDecision? Recall(int permits, bool reserve)
    {
        if (_block is { } block && block.TryTake(permits))
        {
            return block.Decision;
        }

        if (reserve || _refusal is not { } refusal || permits < refusal.Permits)
        {
            return null;
        }

        var age = Clock.GetElapsedTime(refusal.SentAt);
        var retryAfter = refusal.Decision.RetryAfter - age;
        if (age < s_refusalLifetime && retryAfter > TimeSpan.Zero)
        {
            return refusal.Decision with { RetryAfter = retryAfter };
        }

        return null;
    }

    protected override async ValueTask<RateLimitDecision> AskAsync(
        int permits,
        bool reserve,
        CancellationToken cancellationToken)
    {
        var sentAt = Clock.GetTimestamp();
        RedisValue last = reserve && limit.CanReserve ? "1" : RedisValue.EmptyString;

        // Only one caller at a time takes a block of extra permits, so that the limiter never holds two blocks.
        RateLimitDecision decision;
        if (permits > 0 && permits < limit.BlockSize && Interlocked.Exchange(ref _isTakingBlock, 1) == 0)
        {
            decision = await TakeBlockAsync(permits, last)
                .WaitAsync(limit.DecisionTimeout, Clock, cancellationToken)
                .ConfigureAwait(false);
        }
        else
        {
            var reply = await CallAsync(permits, last, cancellationToken).ConfigureAwait(false);
            decision = DecisionOf(reply);
        }

        if (decision is { IsPermitted: false, IsReserved: false })
        {
            _refusal = new Refusal(permits, decision, sentAt);
        }

        return decision;
    }

    protected override async Task<RateLimitDecision> WaitAsync(
        PermitWaiter waiter,
        RateLimitDecision refusal,
        CancellationToken cancellationToken)
    {
        bool isServed;
        lock (Gate)
        {
            isServed = _isServing;
            _isServing = true;
        }

        if (!isServed)
        {
            var delay = limit.CanReserve ? TimeSpan.Zero : refusal.RetryAfter ?? TimeSpan.Zero;
            _ = Background.Start(() => ServeAsync(delay));
        }

        using var timeout = new CancellationTokenSource(limit.QueueTimeout, Clock);
        var onCancelled = cancellationToken.UnsafeRegister(
            (_, token) => Withdraw(waiter, w => w.TryCancel(token)),
            null);
        await using var onCancelledScope = onCancelled.ConfigureAwait(false);
        var onTimeout = timeout.Token.UnsafeRegister(_ => Withdraw(waiter, w => w.TryDecide(refusal)), null);
        await using var onTimeoutScope = onTimeout.ConfigureAwait(false);
        return await waiter.Decision.ConfigureAwait(false);
    }

    protected override void RefuseWaiting()
    {
        base.RefuseWaiting();
        lock (Gate)
        {
            _sleep?.Cancel();
        }
    }

    /// <summary>Parses the reply of a limit's script.</summary>
    internal static RateLimitDecision DecisionOf(RedisResult reply)
    {
        var packed = (byte[])reply!;
        var outcome = Number(0);
        return new RateLimitDecision
        {
            IsPermitted = outcome == 1,
            IsReserved = outcome == 2,
            Remaining = Number(1),
            RetryAfter = outcome == 1 ? null : TimeSpan.FromMicroseconds(Number(2)),
            Reset = TimeSpan.FromMicroseconds(Number(3)),
            ExtraPermits = (int)Number(4),
            Ticket = packed.AsMemory(5 * sizeof(double)),
        };

        long Number(int index) => (long)BinaryPrimitives.ReadDoubleLittleEndian(packed.AsSpan(index * sizeof(double)));
    }

    /// <summary>
    /// Takes permits for a caller, and a block of extra permits for later callers. The call continues if the caller
    /// stops waiting, because later callers can still use the block.
    /// </summary>
    private async Task<RateLimitDecision> TakeBlockAsync(int permits, RedisValue last)
    {
        try
        {
            var ahead = _block is { IsEmpty: false } ? 0 : limit.BlockSize - permits;
            var reply = await group.CallAsync(deployment, _keys, limit.Arguments(permits, last, ahead))
                .ConfigureAwait(false);
            var decision = DecisionOf(reply);
            if (decision.ExtraPermits > 0)
            {
                var block = new PermitBlock(decision.ExtraPermits, decision);
                _block = block;

                // Runs outside the caller's trace, which would otherwise last until the permits are returned.
                _ = Background.Start(() => ReturnUnusedAsync(block));
            }

            return decision;
        }
        finally
        {
            Volatile.Write(ref _isTakingBlock, 0);
        }
    }

    private async Task ReturnUnusedAsync(PermitBlock block)
    {
        await Task.Delay(s_blockLifetime, Clock).ConfigureAwait(false);
        var unused = block.TakeAll();
        if (unused > 0)
        {
            await ReturnAsync(unused, block.Decision.Ticket).ConfigureAwait(false);
        }
    }

    private Task<RedisResult> CallAsync(int permits, RedisValue last, CancellationToken cancellationToken)
        => group.CallAsync(deployment, _keys, limit.Arguments(permits, last)).AsTask()
            .WaitAsync(limit.DecisionTimeout, Clock, cancellationToken);

    private void Withdraw(PermitWaiter waiter, Func<PermitWaiter, bool> end)
    {
        lock (Gate)
        {
            if (!Remove(waiter))
            {
                return;
            }

            // The next caller may need fewer permits, which can be available sooner.
            _sleep?.Cancel();
        }

        end(waiter);
    }

    /// <summary>Serves the waiting callers one after another. Never throws.</summary>
    private async Task ServeAsync(TimeSpan wait)
    {
        try
        {
            await SleepAsync(wait, null).ConfigureAwait(false);
            while (NextPermits() is { } permits)
            {
                var decision = await DecideAsync(permits, reserve: true, CancellationToken.None).ConfigureAwait(false);
                if (decision.IsReserved)
                {
                    await UseReservationAsync(permits, decision).ConfigureAwait(false);
                }
                else if (decision.IsPermitted || decision.Source != RateLimitSource.Redis)
                {
                    Deliver(permits, decision);
                }
                else
                {
                    await SleepAsync(decision.RetryAfter!.Value, null).ConfigureAwait(false);
                }
            }
        }
        catch (Exception e)
        {
            logger.LogWarning(
                e,
                "Rejected all callers waiting for the rate limit {Policy}, because of an unexpected error.",
                limit.Policy);
            lock (Gate)
            {
                _isServing = false;
            }

            RefuseWaiting();
        }
    }

    /// <summary>
    /// Returns the number of permits that the first caller needs. If no caller is waiting, marks this loop as ended and
    /// returns null.
    /// </summary>
    private int? NextPermits()
    {
        lock (Gate)
        {
            var next = FindNextWaiter(null);
            _isServing = next is not null;
            return next?.Permits;
        }
    }

    /// <summary>
    /// Returns the first waiting caller that needs exactly this number of permits, or any number if
    /// <paramref name="permits"/> is null. Returns null if there is no such caller.
    /// </summary>
    private PermitWaiter? FindNextWaiter(int? permits)
        => Waiting.Values.FirstOrDefault(waiter => permits is null || waiter.Permits == permits);

    /// <summary>
    /// Waits until reserved permits are available, and passes them to the first caller that needs this number of
    /// permits. If there is none, returns the permits to Redis.
    /// </summary>
    private async Task UseReservationAsync(int permits, RateLimitDecision reservation)
    {
        var reservedAt = Clock.GetTimestamp();
        while (true)
        {
            var remaining = reservation.RetryAfter!.Value - Clock.GetElapsedTime(reservedAt);
            if (remaining <= TimeSpan.Zero)
            {
                break;
            }

            if (!await SleepAsync(remaining, permits).ConfigureAwait(false))
            {
                await ReturnAsync(permits, reservation.Ticket).ConfigureAwait(false);
                return;
            }
        }

        Deliver(permits, reservation with { IsPermitted = true, IsReserved = false, RetryAfter = null });
    }

    /// <summary>Waits for the given time, or until a caller leaves the queue.</summary>
    /// <returns>true after the wait; false if no caller needs this number of permits (null for any number).</returns>
    private async Task<bool> SleepAsync(TimeSpan wait, int? permits)
    {
        using var woken = new CancellationTokenSource();
        lock (Gate)
        {
            if (FindNextWaiter(permits) is null)
            {
                return false;
            }

            _sleep = woken;
        }

        // Timers have a resolution of 1 ms. If the time were rounded down, the limiter would call Redis too early.
        var milliseconds = Math.Min(wait.TotalMilliseconds, s_maxSleep.TotalMilliseconds);
        var delay = TimeSpan.FromMilliseconds(Math.Ceiling(milliseconds));
        await Task.Delay(delay, Clock, woken.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (Gate)
        {
            _sleep = null;
        }

        return true;
    }

    /// <summary>
    /// Passes a decision to the first caller that needs this number of permits. If there is none, returns the permits
    /// to Redis.
    /// </summary>
    private void Deliver(int permits, RateLimitDecision decision)
    {
        PermitWaiter? waiter;
        lock (Gate)
        {
            waiter = FindNextWaiter(permits);
            if (waiter is not null)
            {
                Remove(waiter);
            }
        }

        if (waiter is not null)
        {
            waiter.TryDecide(decision);
        }
        else if (decision is { IsPermitted: true, Source: RateLimitSource.Redis })
        {
            _ = ReturnAsync(permits, decision.Ticket);
        }
    }

    private async Task ReturnAsync(int permits, RedisValue ticket)
    {
        try
        {
            await CallAsync(-permits, ticket, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            logger.LogDebug(
                e,
                "Could not return {Permits} unused permits of the rate limit {Policy}.",
                permits,
                limit.Policy);
        }
    }

    /// <summary>Permits that the limiter has taken from Redis for later callers. Safe for concurrent use.</summary>
    /// <param name="permits">The number of permits.</param>
    /// <param name="decision">
    /// The result of the Redis call that took the permits. Each caller that uses one of them gets this result.
    /// </param>
    private sealed class PermitBlock(int permits, RateLimitDecision decision)
    {
        private int _left = permits;

        public RateLimitDecision Decision => decision;

        public bool IsEmpty => Volatile.Read(ref _left) == 0;

        /// <summary>
        /// Takes some of these permits. Returns false if fewer than <paramref name="count"/> are left, or if the caller
        /// requests none.
        /// </summary>
        public bool TryTake(int count)
        {
            var left = Volatile.Read(ref _left);
            while (count > 0 && count <= left)
            {
                var seen = Interlocked.CompareExchange(ref _left, left - count, left);
                if (seen == left)
                {
                    return true;
                }

                left = seen;
            }

            return false;
        }

        public int TakeAll() => Interlocked.Exchange(ref _left, 0);
    }

    private sealed record Refusal(int Permits, RateLimitDecision Decision, long SentAt);
}
