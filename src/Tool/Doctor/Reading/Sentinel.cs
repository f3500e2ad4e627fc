namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>The state of one Sentinel.</summary>
/// <param name="Address">The address that the Sentinel announces.</param>
/// <param name="IsLocal">Whether the Sentinel is on this machine.</param>
/// <param name="IsOpen">Whether the Sentinel accepts clients without a password.</param>
/// <param name="Quorum">The number of Sentinels that must consider the primary down.</param>
/// <param name="DownAfter">The time after which the Sentinel considers an unresponsive primary down.</param>
/// <param name="Known">The number of Sentinels that this one knows, including itself.</param>
/// <param name="FailoverObstacle">The reason why a failover is currently impossible; null if it is possible.</param>
internal sealed record Sentinel(
    string Address,
    bool IsLocal,
    bool IsOpen,
    int Quorum,
    TimeSpan DownAfter,
    int Known,
    string? FailoverObstacle);
