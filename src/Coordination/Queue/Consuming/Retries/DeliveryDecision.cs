namespace AspireRedis.Coordination.Queue;

/// <summary>The end of a delivery, and what follows it.</summary>
/// <param name="Outcome">The outcome of the delivery.</param>
/// <param name="Attempts">The event's updated failure counts; null if they have not changed.</param>
/// <param name="Delay">The longest time before the retry.</param>
/// <param name="Cause">The exception that has ended the attempt; null if there is none.</param>
internal readonly record struct DeliveryDecision(
    EntryOutcome Outcome,
    EntryAttempts? Attempts = null,
    TimeSpan Delay = default,
    Exception? Cause = null)
{
    /// <summary>Gets the exception that operators see while the entry waits for its retry.</summary>
    public Exception? Failure
        => Outcome is EntryOutcome.Cancelled or EntryOutcome.GivenUp or EntryOutcome.DeadLettered ? null : Cause;

    /// <summary>Gets a value indicating whether the exception counts as a failure of the event.</summary>
    public bool BlamesEvent => Outcome is EntryOutcome.Failed or EntryOutcome.GivenUp or EntryOutcome.DeadLettered;

    /// <summary>Gets the events that must wait for the delay.</summary>
    public RetryScope Scope => (Failure as RetryLaterException)?.Scope ?? RetryScope.Event;

    /// <summary>Gets the mark that is archived when the event is acknowledged; null if the event has none.</summary>
    public Mark? Mark { get; init; }

    public bool IsAcknowledged => Outcome is EntryOutcome.Handled or EntryOutcome.Skipped;

    /// <summary>Gets the format of an event that waits for another instance; otherwise, null.</summary>
    public EventFormat? UnknownFormat { get; init; }
}
