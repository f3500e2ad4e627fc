namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>A step that a consumer has completed for one entry. Tests wait for these signals instead of polling Redis.</summary>
internal enum ConsumerSignal
{
    /// <summary>Redis has answered the acknowledgement, and the entry is no longer in flight.</summary>
    Acknowledged,

    /// <summary>The timer for the retry is running.</summary>
    RetryScheduled,

    /// <summary>The entry is a dead letter, and is no longer pending.</summary>
    DeadLettered,

    /// <summary>The entry stays pending for an instance that can read its schema version.</summary>
    Postponed,
}
