using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>The options for <see cref="PlannedSwitchover"/>.</summary>
public sealed record PlannedSwitchoverOptions
{
    /// <summary>
    /// Gets or sets the maximum time for which writes are paused. If the switchover takes longer, it fails, and writes
    /// continue on the old primary. The default is 3 s, and the allowed range is 100 ms to 1 hour.
    /// </summary>
    public TimeSpan MaxPause { get; set; } = TimeSpan.FromSeconds(3);

    /// <summary>The maximum lag, in bytes, that a replica may have when a switchover starts.</summary>
    internal const long MaxLagBytes = 1 << 20;

    /// <summary>Gets the maximum time for the nodes to agree on the new primary.</summary>
    internal static TimeSpan AgreementTimeout { get; } = TimeSpan.FromSeconds(30);

    internal void Validate()
        => OptionRange.CheckTime(MaxPause, TimeSpan.FromMilliseconds(100), OptionRange.MaxReplyTime);
}
