namespace AspireRedis.Coordination.Queue;

/// <summary>
/// Recognizes outages, crashes and timeouts of deliveries. No method has side effects.
/// </summary>
internal static class DeliveryRules
{
    private const int MaxCrashes = 10;

    /// <summary>Returns true for an exception that is no fault of the event or its handler.</summary>
    public static bool IsInterruption(Exception? failure)
        => RedisFailure.IsOutage(failure) || failure is CommitPartitionChangedException or InboxUnavailableException;

    /// <summary>Returns true if so many deliveries had no result that the event may be crashing the instance.</summary>
    public static bool SuspectsCrashes(this ConsumerGroupOptions options, EntryAttempts attempts)
        => attempts.Crashes >= (options.CrashesBeforeLastTry ?? Math.Min(options.MaxDeliveries, MaxCrashes));

    public static TimeoutException TimeoutOf(this ConsumerGroupOptions options, Exception? cause)
        => new($"The handler has exceeded the HandlerTimeout of {options.HandlerTimeout}.", cause);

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
