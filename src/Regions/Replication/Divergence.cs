using AspireRedis.Coordination.Connection;

namespace AspireRedis.Regions;

/// <summary>States whether a server of the standby may have writes that the active region's primary lacks.</summary>
internal abstract record Divergence
{
    /// <summary>Compares the stamps and the replication histories of two servers.</summary>
    public static Divergence Between(ServerState server, ServerState primary, string activeRegion)
    {
        var isCopy = server.Stamp.Region == activeRegion || server.Info.Id == primary.Info.Id;
        var isHandedOver = server.Stamp.IsClosed && server.Stamp == primary.Former;
        var isOlderReplica = !server.IsPrimary && server.Stamp.IsBefore(primary.Former);
        if (server.IsEmpty || isCopy || isHandedOver || isOlderReplica)
        {
            return new None();
        }

        if (ReplicationInfo.Common(server.Info, primary.Info) is not { } common)
        {
            return new Unknown();
        }

        if (server.Info.Offset < common.Offset)
        {
            return new None();
        }

        // A request for an older offset would make the server fork for a full copy.
        if (server.Fields.FindNumber("repl_backlog_first_byte_offset") > common.Offset)
        {
            return new Unknown();
        }

        return new Since(common.Id, common.Offset);
    }

    /// <summary>The server has no writes of its own.</summary>
    public sealed record None : Divergence;

    /// <summary>The server may have writes of its own, but they cannot be listed.</summary>
    public sealed record Unknown : Divergence;

    /// <summary>Any writes of its own are in the server's replication backlog, from an offset on.</summary>
    public sealed record Since(string ReplicationId, long Offset) : Divergence;
}
