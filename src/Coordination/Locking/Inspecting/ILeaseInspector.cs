using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Shows which client holds a lease from an <see cref="ILeaseProvider"/>, and how many callers are waiting for it. Use
/// it only for monitoring, because the result may be out of date by the time you receive it.
/// </summary>
/// <remarks>
/// The inspector finds ordinary leases, shared leases and semaphores. If several kinds with one name are held, it describes the
/// first in this order. A string whose key is exactly the name also counts as a lock; see <see cref="LeaseOptions.UseNameAsKey"/>.
/// <c>AddRedlock</c> adds a keyed inspector for its nodes.
/// <para>It only reads data, so it also works in a standby region. Safe for concurrent use.</para>
/// </remarks>
public interface ILeaseInspector
{
    /// <summary>Returns the state of a lease.</summary>
    /// <param name="resource">The name of the lease.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException">The name is not a valid lease name.</exception>
    /// <exception cref="RedisUnavailableException">No primary replied in time.</exception>
    /// <exception cref="RedisServerException">The key contains something other than a lease.</exception>
    /// <exception cref="NoQuorumException">Too few Redlock nodes replied to show that the lease is free.</exception>
    Task<LeaseStatus> DescribeAsync(string resource, CancellationToken cancellationToken = default);
}

/// <summary>Describes the state of a lease.</summary>
/// <param name="Resource">The name of the lease.</param>
/// <param name="Holder">
/// The id of the holder, or of one of them; null if the lease is free. Ids from the same <see cref="ILeaseProvider"/> start
/// with the same 32 characters. If the holder does not use this library, this is <c>external</c>.
/// </param>
/// <param name="FencingToken">
/// The fencing token of the holder; null if the lease is free or being handed off, or if the holder does not use this
/// library. It is also null for shared leases and semaphores.
/// </param>
/// <param name="ExpiresIn">
/// The time until the lease expires if it is not renewed; null if the lease is free or never expires.
/// </param>
/// <param name="Waiting">
/// The number of callers in all instances that are waiting for the lease. Other instances report their waiting transactions
/// once a second, so the number can be two seconds old. With Redlock, it is always 0.
/// </param>
/// <param name="LastFencingToken">
/// The highest fencing token so far; 0 if the lease has not been used for ten minutes, or with Redlock for a day. It increases
/// whenever a caller acquires the lease or starts to wait for it. If two results contain the same value above 0, no caller has
/// done either in the meantime.
/// </param>
public sealed record LeaseStatus(
    string Resource,
    string? Holder,
    long? FencingToken,
    TimeSpan? ExpiresIn,
    long Waiting,
    long LastFencingToken);
