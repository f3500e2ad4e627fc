namespace AspireRedis.Coordination.Queue;

/// <summary>A handler that records the outcome of each attempt, as a job does in its history.</summary>
/// <remarks>
/// It calls <see cref="Delivery.CallAsync"/> itself, because it must record the outcome after the final commit. If it
/// throws, the event is delivered again, even after that commit.
/// </remarks>
internal interface IAttemptRecorder
{
    /// <summary>Records that an earlier attempt has made the final commit. The handler is not called again.</summary>
    Task RecordEarlierCommitAsync(Delivery delivery, CancellationToken cancellationToken);

    /// <summary>Records that the queue has given up. This record replaces the dead letter.</summary>
    Task RecordGiveUpAsync(Delivery delivery, CancellationToken cancellationToken);
}
