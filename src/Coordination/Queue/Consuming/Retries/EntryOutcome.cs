namespace AspireRedis.Coordination.Queue;

/// <summary>Specifies how a delivery ended and what happens to the entry.</summary>
internal enum EntryOutcome
{
    /// <summary>The delivery has not ended. The consumer keeps the entry.</summary>
    Running,

    /// <summary>The delivery has not started. The entry returns to its place in the queue.</summary>
    Returned,

    /// <summary>The handler has succeeded. The entry is acknowledged.</summary>
    Handled,

    /// <summary>The group skips the event's type, or the entry was deleted. The entry is acknowledged.</summary>
    Skipped,

    /// <summary>The event has failed. It will be retried, and the failure counts towards MaxDeliveries.</summary>
    Failed,

    /// <summary>Redis or its replicas were unavailable. The event will be retried.</summary>
    Interrupted,

    /// <summary>The event will be retried without blame, for example after a <see cref="RetryLaterException"/>.</summary>
    Deferred,

    /// <summary>The consumer has cancelled the handler. The entry returns to its place in the queue.</summary>
    Cancelled,

    /// <summary>The handler has failed for the last time. The next delivery calls the <see cref="IGiveUpHandler{T}"/>.</summary>
    GivenUp,

    /// <summary>The entry is moved to the dead letters, which also acknowledges it.</summary>
    DeadLettered,

    /// <summary>The entry keeps its place, and waits for an instance that can read it.</summary>
    Unreadable,
}
