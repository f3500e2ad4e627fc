namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Specifies how a delivery ended and what happens to the entry.</summary>
internal enum EntryOutcome
{
    /// <summary>The handler succeeded. The consumer group must acknowledge the entry.</summary>
    Handled,

    /// <summary>The entry is not meant for this group, or a failover has lost it. No handler was called.</summary>
    Skipped,

    /// <summary>
    /// The event has failed. The entry will be retried, and the failure counts towards MaxDeliveries.
    /// </summary>
    Failed,

    /// <summary>Redis or its replicas were unavailable. The entry will be retried.</summary>
    Interrupted,

    /// <summary>The handler has thrown a <see cref="RetryLaterException"/>.</summary>
    Deferred,

    /// <summary>The handler was cancelled. The entry stays pending for another instance.</summary>
    Cancelled,

    /// <summary>
    /// The handler has failed for the last time. The delivery continues with the <see cref="IGiveUpHandler{T}"/>.
    /// </summary>
    GivenUp,

    /// <summary>The entry was moved to the dead letters, which also acknowledges it.</summary>
    DeadLettered,

    /// <summary>The entry has a newer schema version. It stays pending for an upgraded instance.</summary>
    Postponed,
}
