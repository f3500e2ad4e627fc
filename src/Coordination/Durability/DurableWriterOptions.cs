using AspireRedis.Coordination.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>The time limits for writes that wait for replicas or for the disk; see <see cref="Durability"/>.</summary>
public sealed class DurableWriterOptions
{
    /// <summary>
    /// Gets or sets the minimum number of replicas that must acknowledge a write. The default is 1. With Sentinels or
    /// in a cluster, every replica that could be promoted must acknowledge the write too.
    /// </summary>
    public int Replicas { get; set; } = 1;

    /// <summary>Gets or sets the maximum time to wait for the replicas. The default is 1 s, and the allowed range is 1 ms to 1
    /// hour.</summary>
    public TimeSpan AcknowledgeTimeout { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Gets or sets the maximum time for retries while no primary is available. The default is 5 s, which covers a
    /// failover if <c>down-after-milliseconds</c> is 2000. Zero disables retries, and the maximum is 30 days. A write
    /// that is still queued after this time plus <see cref="AcknowledgeTimeout"/> fails without being sent.
    /// </summary>
    public TimeSpan RetryTimeout { get; set; } = RedisPrimary.DefaultRetryTimeout;

    /// <summary>
    /// Gets or sets the maximum number of writes that share one <c>WAIT</c> command. The default is 256, and the
    /// maximum is 10,000.
    /// </summary>
    public int MaxBatch { get; set; } = 256;

    internal void Validate()
    {
        OptionRange.Check(Replicas, 1, int.MaxValue);
        OptionRange.CheckTime(AcknowledgeTimeout, TimeSpan.FromMilliseconds(1), OptionRange.MaxReplyTime);
        OptionRange.CheckTime(RetryTimeout, TimeSpan.Zero);
        OptionRange.Check(MaxBatch, 1, 10_000);
    }
}
