using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Finds the current primary and directs connections to it. One implementation queries the Sentinels. The other queries
/// the nodes of a Redis Cluster on behalf of one shard. Implementations are safe for concurrent use.
/// </summary>
internal interface IPrimarySource
{
    /// <summary>Gets the route that connections to the primary follow.</summary>
    PrimaryRoute Route { get; }

    /// <summary>
    /// Gets the error that prevents the primary from being found, such as a missing permission; null if there is none
    /// or the primary is known.
    /// </summary>
    string? Refusal { get; }

    /// <summary>Waits until the primary is known, and returns its address.</summary>
    /// <exception cref="TimeoutException">The primary was not found within <paramref name="bound"/>.</exception>
    Task<EndPoint> PrimaryAsync(TimeSpan bound, CancellationToken cancellationToken);

    /// <summary>Returns the latest reports about the replicas of a primary, which may be a former one.</summary>
    ReplicaEvidence EvidenceAbout(EndPoint primary);

    /// <summary>
    /// Looks for the primary immediately. Call this when a node reports that another node serves the key.
    /// </summary>
    void Refresh();

    /// <summary>Returns the current primary if it is known to have all writes of a former one; otherwise, null.</summary>
    Task<EndPoint?> FindSuccessorAsync(EndPoint former, TimeSpan bound) => Task.FromResult<EndPoint?>(null);
}
