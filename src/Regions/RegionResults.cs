using System.Net;

namespace AspireRedis.Regions;

/// <summary>Describes the state of both regions. Immutable.</summary>
/// <param name="ActiveRegion">The region that was last active; null if there was none.</param>
/// <param name="Epoch">The epoch of <paramref name="ActiveRegion"/>; 0 if there was none.</param>
/// <param name="LeaseHolder">The region that currently holds the lease, which allows writes; null if none does.</param>
/// <param name="WitnessesReady">The number of witnesses that can vote.</param>
/// <param name="Witnesses">The number of witnesses.</param>
/// <param name="Regions">The state of each region.</param>
public sealed record RegionStatus(
    string? ActiveRegion,
    long Epoch,
    string? LeaseHolder,
    int WitnessesReady,
    int Witnesses,
    IReadOnlyList<RegionReport> Regions)
{
    /// <summary>Gets the reason why the standby cannot take over; null if it can.</summary>
    internal string? Problem
    {
        get
        {
            if (LeaseHolder is null)
            {
                return "no region holds the lease that permits writes";
            }

            if (WitnessesReady <= Witnesses / 2)
            {
                return $"only {WitnessesReady} of {Witnesses} witnesses are ready";
            }

            var standby = Regions.FirstOrDefault(r => !r.IsActive && !r.IsInSync);
            return standby is null ? null : $"{standby.Name} is not in sync";
        }
    }

    /// <summary>Gets the first region that is not active.</summary>
    internal RegionReport Standby => Regions.First(r => !r.IsActive);
}

/// <summary>Describes the state of one region. Immutable.</summary>
/// <param name="Name">The name of the region.</param>
/// <param name="IsActive">Whether this region is the <see cref="RegionStatus.ActiveRegion"/>.</param>
/// <param name="Head">
/// The primary of the active region, or the main replica of a standby, as <c>host:port</c>; null if there is none. The main replica
/// replicates from the active region, and the standby's other servers replicate from the main replica.
/// </param>
/// <param name="Servers">The number of servers.</param>
/// <param name="ServersReached">The number of servers that responded.</param>
/// <param name="SentinelsMonitoring">
/// The number of Sentinels that monitor the region. All Sentinels should monitor the active region, and none should monitor a standby.
/// </param>
/// <param name="IsInSync">Whether the standby may be promoted without accepting a loss; see <see cref="RegionOptions.MaxLag"/>.</param>
/// <param name="LagBytes">The number of bytes that the standby has not received yet; null if unknown.</param>
/// <param name="Lag">
/// The time by which the standby's data is behind the last renewal of the active region's lease; null if the standby has
/// no current data of that region.
/// </param>
public sealed record RegionReport(
    string Name,
    bool IsActive,
    string? Head,
    int Servers,
    int ServersReached,
    int SentinelsMonitoring,
    bool IsInSync,
    long? LagBytes,
    TimeSpan? Lag);

/// <summary>Describes a completed switch or promotion. Immutable.</summary>
/// <param name="Region">The new active region.</param>
/// <param name="Epoch">The region's new epoch.</param>
/// <param name="Primary">The server that now accepts writes.</param>
/// <param name="Held">The time during which neither region accepted writes because of the operation.</param>
/// <param name="Duration">The duration of the operation.</param>
public sealed record RegionPromotionResult(
    string Region,
    long Epoch,
    EndPoint Primary,
    TimeSpan Held,
    TimeSpan Duration);

/// <summary>Describes a completed failback. Immutable.</summary>
/// <param name="Region">The region that is a standby again.</param>
/// <param name="Writes">The number of writes in the file.</param>
/// <param name="IsExact">
/// Whether the file contains only writes that the active region does not have, apart from a few of the last
/// <see cref="RegionOptions.Interval"/>. If false, the last replicated write was not found, so the file contains every write of the
/// append-only file.
/// </param>
/// <param name="File">The path of the file.</param>
/// <param name="Missing">A sentence for each kind of writes that the file may lack; empty if the file is complete.</param>
public sealed record RegionFailbackResult(
    string Region,
    int Writes,
    bool IsExact,
    string File,
    IReadOnlyList<string> Missing);

/// <summary>Describes a completed restore. Immutable.</summary>
/// <param name="Region">The active region.</param>
/// <param name="Epoch">The region's epoch.</param>
/// <param name="Keys">The number of restored keys.</param>
/// <param name="Replicas">The number of replicas that have acknowledged the keys, including the standby's main replica.</param>
/// <param name="Duration">The duration of the restore. Services could not write during this time.</param>
/// <param name="Repeats">Describes each job and consumer group that has work, which it may have done already.</param>
internal sealed record RegionRestoreResult(
    string Region,
    long Epoch,
    long Keys,
    int Replicas,
    TimeSpan Duration,
    IReadOnlyList<string> Repeats);

/// <summary>Describes the progress of a backup in bytes, or of a restore in keys. Immutable.</summary>
/// <param name="Done">The number of bytes or keys processed so far.</param>
/// <param name="Total">The total number of bytes or keys.</param>
internal sealed record RegionProgress(long Done, long Total);
