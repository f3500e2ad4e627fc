using System.Net;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Restricts when a <see cref="RedisDeployment"/> accepts writes. For example, <c>RegionMonitor</c> in the package
/// AspireRedis.Regions allows writes only in the active region. Other assemblies cannot implement this interface.
/// </summary>
public interface IWriteGuardProvider
{
    internal IWriteGuard Guard { get; }
}

/// <summary>Describes a region that is the standby of another one.</summary>
internal sealed record StandbyRole(string Region, string ActiveRegion);

/// <summary>
/// Allows writes only while this region is active. The server checks this in each script. The client also checks it
/// before it sends a write and after it receives the reply. Implementations are safe for concurrent use.
/// </summary>
/// <remarks>A deployment without regions has no guard, so its writes have no overhead.</remarks>
internal interface IWriteGuard
{
    /// <summary>
    /// Occurs when the region becomes active or stops being active. If the region is active, the second argument is its
    /// primary, or null if the primary is unknown. Handlers must not block.
    /// </summary>
    event Action<bool, EndPoint?> Switched;

    /// <summary>Gets the name of the region. All guards for the same region add the same check to a script.</summary>
    string Region { get; }

    /// <summary>
    /// Gets the tag that is added to a lease owner's id if all its writes have a fencing token. The tag identifies the
    /// region. When another region becomes active, it takes over the leases of these owners immediately.
    /// </summary>
    string OwnerTag { get; }

    /// <summary>Gets a value indicating whether the region is known to be a standby, which accepts no writes.</summary>
    bool IsStandby { get; }

    /// <summary>Gets the names of the regions if the other one is active; otherwise, null.</summary>
    StandbyRole? Standby { get; }

    /// <summary>
    /// Gets a value indicating whether the region is active, and its Sentinels have had time to find each other. In any other
    /// region, a missing primary, replica or quorum is no reason for a warning.
    /// </summary>
    bool IsSettled { get; }

    /// <summary>Returns true if a server belongs to the other region.</summary>
    bool IsInOtherRegion(EndPoint server);

    /// <summary>Returns the text of a script with the server-side check added.</summary>
    string AddCheck(string script);

    /// <summary>Checks before a write that the region accepts it.</summary>
    /// <returns>The current epoch, which the caller must pass to <see cref="ConfirmAsync"/> after the write.</returns>
    /// <exception cref="RegionNotActiveException">The region is a standby.</exception>
    ValueTask<long> EnterAsync(CancellationToken cancellationToken);

    /// <summary>
    /// Checks after a write that the region was still active. Completes immediately if this is known; otherwise, asks
    /// the servers.
    /// </summary>
    /// <exception cref="RedisOutcomeUnknownException">
    /// The region may have stopped being active before the write. In that case, the write may be lost.
    /// </exception>
    ValueTask ConfirmAsync(long epoch, CancellationToken cancellationToken);

    /// <summary>
    /// Converts the error with which a server rejects writes in a standby region; returns null for any other exception.
    /// </summary>
    RegionNotActiveException? Translate(Exception exception);

    /// <summary>
    /// Returns true if the server refused to grant a lease because another region is about to become active. The caller
    /// should then retry.
    /// </summary>
    bool IsHandingOver(RedisServerException exception);

    /// <summary>Waits until the region is active.</summary>
    Task WaitUntilActiveAsync(CancellationToken cancellationToken);

    /// <summary>
    /// Creates an object that waits until the standby region has received the writes to a primary. Returns null if
    /// there is no other region.
    /// </summary>
    IStandbyAcknowledger? CreateAcknowledger(RedisPrimary primary, TimeSpan timeout);
}
