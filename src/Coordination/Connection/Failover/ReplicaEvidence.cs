using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// The voters' reports about the replicas of one primary. A voter is a node that takes part in a failover: a Sentinel,
/// or a primary of a cluster. Immutable.
/// </summary>
/// <param name="Replicas">The replicas that any node lists, including those that are down.</param>
/// <param name="Confirmations">The latest report of each voter that still considers this server a healthy primary.</param>
/// <param name="Majority">
/// The number of voters that a failover needs; null if something else promotes replicas, such as a managed service.
/// </param>
internal sealed record ReplicaEvidence(
    IReadOnlyList<EndPoint> Replicas,
    IReadOnlyList<VoterReport> Confirmations,
    int? Majority)
{
    /// <summary>Gets the evidence of a deployment that has no voters.</summary>
    public static ReplicaEvidence None { get; } = new([], [], Majority: null);

    /// <summary>
    /// Gets a value indicating whether voters report on the replicas. Some managed clusters hide their replicas.
    /// </summary>
    public bool HasVoters => Majority is not null && Replicas.Count > 0;
}

/// <summary>One voter's report about a healthy primary.</summary>
/// <param name="At">The time at which this instance requested the report, as a timestamp of the clock.</param>
/// <param name="SinceReply">The time since the primary last answered the voter.</param>
/// <param name="Replicas">The replicas that the voter knows.</param>
internal sealed record VoterReport(long At, TimeSpan SinceReply, IReadOnlyList<ReportedReplica> Replicas);

/// <summary>One voter's report about a replica.</summary>
/// <param name="Node">The address of the replica.</param>
/// <param name="State">The state of the replica.</param>
/// <param name="Priority">
/// The setting <c>replica-priority</c>. Sentinel promotes the replica with the lowest value, but never one with 0.
/// </param>
/// <param name="Offset">
/// The replication offset. Among replicas with equal priority, Sentinel promotes the one with the highest offset.
/// </param>
internal sealed record ReportedReplica(
    EndPoint Node,
    ReplicaState State,
    long Priority = ReportedReplica.DefaultPriority,
    long Offset = 0)
{
    public const long DefaultPriority = 100;

    /// <summary>Gets a value indicating whether the voter could choose this replica in a failover.</summary>
    public bool IsCandidate => Priority != 0 && State != ReplicaState.Down;

    /// <summary>Returns true if Sentinel could choose this replica instead of another one.</summary>
    public bool CanOutrank(ReportedReplica other)
        => Priority == other.Priority ? Offset >= other.Offset : Priority < other.Priority;
}

/// <summary>The state of a replica, according to one voter.</summary>
internal enum ReplicaState
{
    /// <summary>The server answers as a replica. It may have lost its connection to the primary.</summary>
    Running,

    /// <summary>The server does not answer.</summary>
    Down,

    /// <summary>The server has not answered as a replica since the last failover.</summary>
    Unseen,

    /// <summary>The server lost the role of the primary, and has not answered as a replica since.</summary>
    Replaced,

    /// <summary>The server was a replica, and now answers as a primary.</summary>
    Promoted,
}
