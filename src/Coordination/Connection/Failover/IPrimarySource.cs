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

    /// <summary>
    /// Returns how many replicas of a primary could be promoted. A write survives any failover only if all of them have
    /// it.
    /// </summary>
    /// <param name="primary">The primary.</param>
    /// <param name="followers">
    /// The replicas that were seen replicating from the primary, each with the time of the last observation.
    /// </param>
    PromotableCount PromotableReplicasOf(EndPoint primary, IReadOnlyDictionary<string, long> followers);

    /// <summary>Returns true if a count is still valid because nothing has changed since.</summary>
    bool IsCurrent(in PromotableCount count);

    /// <summary>
    /// Looks for the primary immediately. Call this when a node reports that another node serves the key.
    /// </summary>
    void Refresh();
}
