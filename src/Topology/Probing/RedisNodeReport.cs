using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Topology;

/// <summary>The state of a node at one moment. Immutable.</summary>
internal sealed record RedisNodeReport
{
    /// <summary>Gets the state of a server or a lock node; null for a Sentinel.</summary>
    public ServerReading? Reading { get; init; }

    public ReplicationInfo? Server => Reading?.Replication;

    /// <summary>Gets the report of a Sentinel that monitors a primary; otherwise, null.</summary>
    public SentinelView? Sentinel { get; init; }

    /// <summary>Gets a cluster node's view of all nodes; null outside a cluster.</summary>
    public ClusterView? Cluster { get; init; }

    /// <summary>Gets a value indicating whether a cluster node serves requests (<c>cluster_state:ok</c>).</summary>
    public bool IsClusterOk { get; init; }

    /// <summary>Gets the number of replicas that are in sync with a primary, without the replica in a standby region.</summary>
    public int ReplicasInSync { get; init; }

    /// <summary>Gets a value indicating whether the node is a primary or a lock node.</summary>
    public bool IsPrimary => Server is { IsPrimary: true };

    /// <summary>Gets a value indicating whether the node is a replica that is in sync with its primary.</summary>
    public bool LinkUp => Server is { IsPrimary: false, IsLinked: true };

    /// <summary>Gets a value indicating whether a Sentinel monitors no primary, which is normal in a standby region.</summary>
    public bool IsIdle => Server is null && Sentinel is null;

    /// <summary>Gets the primary that a replica follows or a Sentinel monitors; null for other nodes.</summary>
    public EndPoint? Primary => Server?.Primary ?? Sentinel?.Primary;

    /// <summary>Gets the configuration epoch of a Sentinel or a cluster node. The epoch increases with each failover.</summary>
    public long ConfigEpoch => Sentinel?.Epoch ?? Cluster?.Self.Epoch ?? 0;

    /// <summary>Gets the slots that a cluster node claims; null outside a cluster.</summary>
    public IReadOnlyList<SlotRange>? Slots
        => Cluster?.Self.Slots;
}
