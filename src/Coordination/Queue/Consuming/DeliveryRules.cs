namespace AspireRedis.Coordination.Queue;

/// <summary>
/// The rules for retrying an event and for giving up on it. No method has side effects.
/// </summary>
internal static class DeliveryRules
{
    private const int MaxCrashes = 10;

    // Limits the retry delay during an outage, so that the group resumes soon after Redis is available again.
    private const int MaxOutageDoublings = 4;

    /// <summary>Returns the next step after a handler or an <see cref="IGiveUpHandler{T}"/> has thrown.</summary>
    /// <param name="options">The options of the group.</param>
    /// <param name="attempts">The earlier deliveries.</param>
    /// <param name="failure">The exception.</param>
    /// <param name="isCancelled">true if the consumer has cancelled the handler.</param>
    public static DeliveryDecision Decide(
        this ConsumerGroupOptions options,
        EntryAttempts attempts,
        Exception failure,
        bool isCancelled)
    {
        if (isCancelled)
        {
            return new DeliveryDecision(EntryOutcome.Cancelled, attempts);
        }

        if (failure is RetryLaterException later)
        {
            return new DeliveryDecision(EntryOutcome.Deferred, attempts, later.Delay, failure);
        }

        if (IsInterruption(failure))
        {
            return options.AfterOutage(attempts, failure);
        }

        return options.AfterFailure(attempts, failure);
    }

    /// <summary>Returns true for an exception that is no fault of the event or its handler.</summary>
    public static bool IsInterruption(Exception? failure)
        => RedisFailure.IsOutage(failure) || failure is CommitPartitionChangedException;

    /// <summary>Returns the decision for an exception that counts towards MaxDeliveries.</summary>
    private static DeliveryDecision AfterFailure(
        this ConsumerGroupOptions options,
        EntryAttempts attempts,
        Exception failure)
    {
        var failures = attempts.Failures + 1;
        var isPermanent = failure is PermanentFailureException;
        if (!isPermanent && failures < options.MaxDeliveries)
        {
            var failed = attempts with { Failures = failures };
            var delay = options.RetryDelayAfter(attempts.Failures);
            return new DeliveryDecision(EntryOutcome.Failed, failed, delay, failure);
        }

        var error = $"{failure.GetType().Name}: {failure.Message}";
        if (attempts.GivenUp is { } givenUp)
        {
            var both = givenUp with { Text = $"{givenUp.Text}; the give-up handler failed too, with {error}" };
            return new DeliveryDecision(EntryOutcome.DeadLettered, attempts with { GivenUp = both });
        }

        var reason = isPermanent ? failure.Message : $"failed in {failures} deliveries, the last time with {error}";
        return new DeliveryDecision(EntryOutcome.GivenUp, attempts.GiveUp(reason, failure));
    }

    /// <summary>Returns the decision for a delivery that an outage has interrupted.</summary>
    private static DeliveryDecision AfterOutage(
        this ConsumerGroupOptions options,
        EntryAttempts attempts,
        Exception? failure)
    {
        var delay = options.RetryDelayAfter(Math.Min(attempts.Interruptions, MaxOutageDoublings));
        var interrupted = attempts with { Interruptions = attempts.Interruptions + 1 };
        return new DeliveryDecision(EntryOutcome.Interrupted, interrupted, delay, failure);
    }

    /// <summary>Returns true if so many deliveries had no result that the event may be crashing the process.</summary>
    public static bool SuspectsCrashes(this ConsumerGroupOptions options, EntryAttempts attempts)
        => attempts.Crashes >= (options.CrashesBeforeLastTry ?? Math.Min(options.MaxDeliveries, MaxCrashes));

    public static TimeoutException TimeoutOf(this ConsumerGroupOptions options, Exception? cause)
        => new($"The handler has exceeded the HandlerTimeout of {options.HandlerTimeout}.", cause);

    /// <summary>Returns the longest time before a retry.</summary>
    public static TimeSpan RetryDelayAfter(this ConsumerGroupOptions options, long doublings)
    {
        // This calculation uses doubles, because 60 doublings would overflow a TimeSpan.
        var milliseconds = options.RetryDelay.TotalMilliseconds * Math.Pow(2, Math.Min(doublings, 60));
        return TimeSpan.FromMilliseconds(Math.Min(milliseconds, options.MaxRetryDelay.TotalMilliseconds));
    }

    /// <summary>Returns the beginning of an exception's text with its stack trace; empty for null.</summary>
    public static string Describe(Exception? failure, int maxLength)
    {
        var text = failure?.ToString() ?? "";
        return text[..Math.Min(text.Length, maxLength)];
    }
}

/// <summary>The end of a delivery, and what follows it.</summary>
/// <param name="Outcome">The outcome of the delivery.</param>
/// <param name="Attempts">The attempts to store; null to leave them as they are.</param>
/// <param name="Delay">The longest time before the retry.</param>
/// <param name="Failure">The exception that operators see while the entry waits for its retry; null if there is none.</param>
internal readonly record struct DeliveryDecision(
    EntryOutcome Outcome,
    EntryAttempts? Attempts = null,
    TimeSpan Delay = default,
    Exception? Failure = null)
{
    /// <summary>Gets a value indicating whether the exception counts as a failure of the event.</summary>
    public bool BlamesEvent => Outcome is EntryOutcome.Failed or EntryOutcome.GivenUp or EntryOutcome.DeadLettered;

    /// <summary>Gets the events that must wait for the delay.</summary>
    public RetryScope Scope => (Failure as RetryLaterException)?.Scope ?? RetryScope.Event;

    /// <summary>Gets the mark whose time to live is shortened when the event is acknowledged; null if the event has none.</summary>
    public Mark? Mark { get; init; }

    public bool IsAcknowledged => Outcome is EntryOutcome.Handled or EntryOutcome.Skipped;

    /// <summary>Gets the format of an event that waits for another instance; otherwise, null.</summary>
    public EventFormat? UnknownFormat => (Failure as StreamDecodeException)?.UnknownFormat;

    /// <summary>Returns the delay. Unless the handler has chosen it, it is randomly shortened by up to half.</summary>
    public TimeSpan DelayWithJitter()
    {
        if (Outcome == EntryOutcome.Deferred)
        {
            return Delay;
        }

        var jitter = Random.Shared.NextDouble() / 2;
        return Delay * (1 - jitter);
    }
}
