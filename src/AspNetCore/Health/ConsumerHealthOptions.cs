namespace AspireRedis.Coordination;

/// <summary>
/// Limits for the health check <c>consumers</c>. If one of this service's consumer groups exceeds a limit, the check is
/// degraded, but never unhealthy. The configuration section is <c>Consumer:Health</c>.
/// </summary>
internal sealed class ConsumerHealthOptions
{
    /// <summary>
    /// Gets or sets the maximum lag of a group, which is the number of entries that were not delivered yet. A group
    /// whose lag is unknown counts as healthy. Default 10,000.
    /// </summary>
    public long MaxLag { get; set; } = 10_000;

    /// <summary>Gets or sets the maximum age of the oldest pending entry. Default 5 min.</summary>
    public TimeSpan MaxPendingAge { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>
    /// Gets or sets the maximum time for which no consumer in the group reads entries, although some were not delivered
    /// yet. This includes the consumers in other instances of the service. The same limit applies to a channel handler
    /// that takes no more messages. Default 1 min.
    /// </summary>
    internal TimeSpan MaxSilence { get; set; } = FindingLimits.DefaultMaxSilence;

    /// <summary>Gets or sets the maximum number of dead letters in a stream; null for no limit. Default 0.</summary>
    public long? MaxDeadLetters { get; set; } = 0;
}
