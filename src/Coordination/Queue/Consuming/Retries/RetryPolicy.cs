namespace AspireRedis.Coordination.Queue;

/// <summary>Decides whether and when an event, a job or a step gets another attempt.</summary>
internal sealed record RetryPolicy(int MaxAttempts, TimeSpan RetryDelay, TimeSpan MaxRetryDelay)
{
    // Limits the retry delay during an outage, so that the group resumes soon after Redis is available again.
    private const int MaxOutageDoublings = 4;

    private static readonly TimeSpan s_projectionDelay = TimeSpan.FromSeconds(1);

    /// <summary>Randomly shortens the retry delay by up to half, unless the handler has chosen the delay.</summary>
    public static TimeSpan DelayWithJitter(DeliveryDecision decision)
        => decision.Outcome == EntryOutcome.Deferred ? decision.Delay : WithJitter(decision.Delay);

    /// <summary>Randomly shortens a delay by up to half.</summary>
    public static TimeSpan WithJitter(TimeSpan delay) => delay * (1 - (Random.Shared.NextDouble() / 2));

    /// <summary>Decides whether an exception counts as a failure, and what follows it.</summary>
    /// <param name="attempts">The earlier attempts.</param>
    /// <param name="failure">The exception.</param>
    /// <param name="storage">The storage of the queue. Only its outage is no failure.</param>
    public DeliveryDecision Decide(EntryAttempts attempts, Exception failure, IStorage storage)
    {
        if (failure is RetryLaterException later)
        {
            return new DeliveryDecision(EntryOutcome.Deferred, attempts, later.Delay, failure);
        }

        if (failure is ProjectionNotReadyException)
        {
            return new DeliveryDecision(EntryOutcome.Deferred, attempts, s_projectionDelay, failure);
        }

        if (storage.IsOwnOutage(failure) || failure is CommitPartitionChangedException or InboxUnavailableException)
        {
            var delay = RetryDelayAfter(Math.Min(attempts.Interruptions, MaxOutageDoublings));
            var interrupted = attempts with { Interruptions = attempts.Interruptions + 1 };
            return new DeliveryDecision(EntryOutcome.Interrupted, interrupted, delay, failure);
        }

        return AfterFailure(attempts, failure) with { Cause = failure };
    }

    /// <summary>Returns the longest time before a retry.</summary>
    private TimeSpan RetryDelayAfter(long doublings)
    {
        // This calculation uses doubles, because 60 doublings would overflow a TimeSpan.
        var milliseconds = RetryDelay.TotalMilliseconds * Math.Pow(2, Math.Min(doublings, 60));
        return TimeSpan.FromMilliseconds(Math.Min(milliseconds, MaxRetryDelay.TotalMilliseconds));
    }

    /// <summary>Returns the decision for an exception that counts towards MaxAttempts.</summary>
    private DeliveryDecision AfterFailure(EntryAttempts attempts, Exception failure)
    {
        var failures = attempts.Failures + 1;
        var isPermanent = failure is PermanentFailureException;
        if (!isPermanent && failures < MaxAttempts)
        {
            var failed = attempts with { Failures = failures };
            var delay = RetryDelayAfter(attempts.Failures);
            return new DeliveryDecision(EntryOutcome.Failed, failed, delay);
        }

        var error = FailureText.Shorten($"{failure.GetType().Name}: {failure.Message}", GiveUpReason.MaxLength);
        if (attempts.GivenUp is { } givenUp)
        {
            var both = givenUp with { Text = $"{givenUp.Text}; the give-up handler failed too, with {error}" };
            return new DeliveryDecision(EntryOutcome.DeadLettered, attempts with { GivenUp = both });
        }

        var reason = isPermanent ? failure.Message : $"failed in {failures} deliveries, the last time with {error}";
        return new DeliveryDecision(EntryOutcome.GivenUp, attempts.GiveUp(reason, failure));
    }
}
