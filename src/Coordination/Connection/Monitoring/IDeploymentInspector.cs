namespace AspireRedis.Coordination;

/// <summary>
/// Reports the state of a deployment, for example for a dashboard: the primary, its replicas, and the last failover.
/// Safe for concurrent use.
/// </summary>
public interface IDeploymentInspector
{
    /// <summary>
    /// Gets the last failover or planned switchover that this instance has noticed, in any shard; null if there was
    /// none, or for a single server. This property does not query Redis, so it also works while Redis is unavailable.
    /// </summary>
    FailoverReport? LastFailover { get; }

    /// <summary>
    /// Asks the primary for the state of its replicas. In a cluster, this is the primary of the first shard.
    /// </summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="RedisUnavailableException">
    /// No primary answered within 5 s, or no shard of the cluster is known.
    /// </exception>
    Task<DeploymentStatus> DescribeAsync(CancellationToken cancellationToken = default);

    /// <summary>
    /// Asks the primary of each shard for the state of its replicas. Without a cluster, there is one shard.
    /// </summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The shards that have slots. The list is empty if no cluster node has answered yet.</returns>
    Task<IReadOnlyList<ShardStatus>> DescribeShardsAsync(CancellationToken cancellationToken = default);
}

/// <summary>The state of a deployment, as reported by the primary. Immutable.</summary>
/// <param name="Primary">The address of the primary, as <c>host:port</c>.</param>
/// <param name="Replicas">The replicas that are connected to the primary. Failed replicas are not included.</param>
/// <param name="Sentinels">
/// The number of Sentinels that answered this instance within the last three seconds; null without Sentinels.
/// </param>
/// <param name="LastFailover">
/// The last failover or planned switchover that this instance has noticed; null if there was none.
/// </param>
public sealed record DeploymentStatus(
    string Primary,
    IReadOnlyList<ReplicaStatus> Replicas,
    int? Sentinels,
    FailoverReport? LastFailover);

/// <summary>The state of a shard. Immutable.</summary>
/// <param name="Number">The number that this instance gave the shard, starting at 1.</param>
/// <param name="Slots">
/// The slots of the shard in Redis notation, such as <c>0-5460,5462</c>; null without a cluster.
/// </param>
/// <param name="Status">The state of the shard's servers; null if its primary does not answer.</param>
public sealed record ShardStatus(int Number, string? Slots, DeploymentStatus? Status)
{
    /// <summary>Gets a value indicating whether the shard should be able to fail over, but has no replica in sync.</summary>
    public bool LacksReplica
    {
        get
        {
            var failsOver = Slots is not null || Status?.Sentinels is not null;
            return failsOver && Status?.Replicas.Any(replica => replica.IsInSync) == false;
        }
    }
}

/// <summary>The state of a replica, as reported by its primary. Immutable.</summary>
/// <param name="Address">The address that the replica announced to its primary, as <c>host:port</c>.</param>
/// <param name="IsInSync">true if the replica receives new writes; false during its initial copy of the data.</param>
/// <param name="LagBytes">
/// The number of bytes in the replication stream that the replica has not acknowledged yet.
/// </param>
/// <param name="Lag">The time since the last acknowledgement, in whole seconds. Replicas send one every second.</param>
public sealed record ReplicaStatus(string Address, bool IsInSync, long LagBytes, TimeSpan Lag);
