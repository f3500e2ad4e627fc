using System.Net;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Regions;

/// <summary>Describes the state of a server. Immutable.</summary>
/// <param name="Link">The connection to the server.</param>
/// <param name="Fields">The server's reply to <c>INFO</c>.</param>
/// <param name="Settings">The server's settings for persistence and replication.</param>
internal sealed record ServerState(NodeLink Link, NodeFields Fields, NodeFields Settings)
{
    public ReplicationInfo Info { get; } = ReplicationInfo.Parse(Fields);

    /// <summary>Gets the state of a replica's connection, as <c>ROLE</c> reports it; null for a primary.</summary>
    public required string? LinkState { get; init; }

    /// <summary>Gets the latest stamp in the server's data.</summary>
    public required RegionStamp Stamp { get; init; }

    /// <summary>Gets the last timestamp that this server replicated from the previously active region.</summary>
    public required RegionStamp Former { get; init; }

    /// <summary>Gets the write permit that is being handed over to the other region; null if there is none.</summary>
    public required WritePermit? HandOver { get; init; }

    public required bool IsEmpty { get; init; }

    public string RunId => Fields["run_id"];

    /// <summary>Gets the time in µs by the server's clock.</summary>
    public long Time => Fields.Number("server_time_usec");

    public bool IsPrimary => Info.IsPrimary;

    public bool IsPromotable => Settings["replica-priority"] != "0";

    public EndPoint? Primary => Info.Primary;

    /// <summary>Gets the permit that the server's data comes from; null if there is none.</summary>
    public WritePermit? Last => Epoch == 0 ? null : Stamp.Permit;

    /// <summary>Gets the epoch that the server's data comes from; 0 if there is none.</summary>
    public long Epoch => Stamp.Epoch;

    /// <summary>
    /// Returns true if this instance is the primary of the current epoch. Its data was checked before its first permit.
    /// </summary>
    public bool IsPrimaryOf(WitnessRecord record)
        => IsPrimary && Last == record.Last && Stamp.RunId == RunId && !Stamp.IsClosed && !Stamp.IsBefore(record.Stamp);

    public bool ReplicatesFromOutside(RegionDefinition region) => Primary is not null && !region.HasServer(Primary);

    public bool IsCopyOf(ServerState source)
        => Info.IsLinked && source.Link.Node.Equals(Primary) && Info.Id == source.Info.Id;

    /// <param name="info">A later reply of this server to <c>INFO server</c>.</param>
    /// <exception cref="RegionException">The server has restarted.</exception>
    public void RequireSameProcess(string info)
    {
        if (NodeFields.OfInfo(info)["run_id"] != RunId)
        {
            throw new RegionException($"{Link.Name} has restarted since its data was checked.");
        }
    }
}
