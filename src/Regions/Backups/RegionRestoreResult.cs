namespace AspireRedis.Regions;

/// <summary>Describes a completed restore. Immutable.</summary>
/// <param name="Region">The active region.</param>
/// <param name="Epoch">The region's epoch.</param>
/// <param name="Keys">The number of restored keys.</param>
/// <param name="Replicas">The number of replicas that have acknowledged the keys, including the standby's main replica.</param>
/// <param name="Duration">The duration of the restore. Services could not write during this time.</param>
/// <param name="Repeats">Describes each job and consumer group that has work, which it may have done already.</param>
internal sealed record RegionRestoreResult(
    string Region,
    long Epoch,
    long Keys,
    int Replicas,
    TimeSpan Duration,
    IReadOnlyList<string> Repeats);
