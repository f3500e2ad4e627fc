namespace AspireRedis.Coordination;

/// <summary>
/// Enforces a <see cref="TimedRateLimit"/> for one partition. Only the oldest waiting caller asks Redis. The reply
/// includes the time until permits are available, and the caller sleeps until then.
/// </summary>
internal sealed class TimedRateLimiter(TimedPermits source, LimitPartition partition) : RedisRateLimiter(partition)
{
    // A caller that floods the service is rejected without a call to Redis. If rejections were reused for longer,
    // callers would miss permits that others have returned in the meantime.
    private static readonly TimeSpan s_refusalLifetime = TimeSpan.FromMilliseconds(100);

    private Refusal? _refusal;

    protected override RateLimitDecision? Recall(int permits, bool reserve)
    {
        if (source.TakeFromBlock(permits) is { } decision)
        {
            return decision;
        }

        if (reserve || _refusal is not { } refusal || permits < refusal.Permits || source.IsResetSince(refusal.ResetCount))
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

    protected override async Task<RateLimitDecision> AskAsync(int permits, bool reserve, CancellationToken cancellationToken)
    {
        var sentAt = Clock.GetTimestamp();
        var resetCount = source.ResetCount;
        var decision = await source.TakeAsync(permits, reserve)
            .WaitAsync(Limit.DecisionTimeout, Clock, cancellationToken)
            .ConfigureAwait(false);
        if (decision is { IsPermitted: false, IsReserved: false })
        {
            _refusal = new Refusal(permits, decision, sentAt, resetCount);
        }

        return decision;
    }

    protected override async Task<RateLimitDecision> WaitAsync(int permits, Task isOldest, CancellationToken cancellationToken)
    {
        await isOldest.WaitAsync(cancellationToken).ConfigureAwait(false);
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var decision = await DecideAsync(permits, reserve: true, cancellationToken).ConfigureAwait(false);
            if (decision.IsFinal)
            {
                return decision;
            }

            try
            {
                await SleepAsync(decision.RetryAfter!.Value, cancellationToken).ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (decision.IsReserved)
            {
                _ = source.ReturnAsync(permits, decision.Ticket);
                throw;
            }

            if (decision.IsReserved)
            {
                return decision with { IsPermitted = true };
            }
        }
    }

    private async Task SleepAsync(TimeSpan time, CancellationToken cancellationToken)
    {
        // Timers can fire too early, and cannot run for as long as the longest windows.
        var due = new Deadline(Clock, time);
        while (!due.HasPassed)
        {
            await Task.Delay(due.Limit(Limit.QueueTimeout), Clock, cancellationToken).ConfigureAwait(false);
        }
    }

    private sealed record Refusal(int Permits, RateLimitDecision Decision, long SentAt, long ResetCount);
}
