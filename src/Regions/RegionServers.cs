using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>Connects to a region's servers and Sentinels. Safe for concurrent use.</summary>
internal sealed class RegionServers : IAsyncDisposable
{
    /// <param name="region">The region.</param>
    /// <param name="fromOutside">Whether this process runs in the other region.</param>
    /// <param name="timeout">The maximum time to wait for a response.</param>
    public RegionServers(RegionDefinition region, bool fromOutside, TimeSpan timeout)
    {
        Region = region;
        Servers = [.. region.ServerNodes.Select(node => region.LinkTo(node, fromOutside, timeout))];
        Sentinels = [.. region.SentinelNodes.Select(node => region.LinkTo(node, fromOutside, timeout))];
    }

    public RegionDefinition Region { get; }

    public string Name => Region.Name;

    public IReadOnlyList<NodeLink> Servers { get; }

    public IReadOnlyList<NodeLink> Sentinels { get; }

    /// <summary>Returns the state of each server that responds.</summary>
    public async Task<IReadOnlyList<ServerState>> ReadServersAsync(CancellationToken cancellationToken)
    {
        var states = await Task.WhenAll(Servers.Select(s => ReadServerAsync(s, cancellationToken)))
            .ConfigureAwait(false);
        return [.. states.OfType<ServerState>()];
    }

    /// <summary>Returns the state of a server; null if the server does not respond or its reply is invalid.</summary>
    public static async Task<ServerState?> ReadServerAsync(NodeLink server, CancellationToken cancellationToken)
    {
        var replies = await server.TryAsync(
            cancellationToken,
            ["INFO", "replication"],
            ["MGET", RegionPermit.LastKey, RegionPermit.HandOverKey],
            ["DBSIZE"]).ConfigureAwait(false);
        if (replies is not [string info, object?[] and [var last, var handOver], long size])
        {
            return null;
        }

        return new ServerState(
            server,
            ReplicationInfo.Parse(info),
            RegionPermit.Parse(last as string),
            RegionPermit.Parse(handOver as string),
            IsEmpty: size == 0);
    }

    public Task<SentinelState[]> ReadSentinelsAsync(CancellationToken cancellationToken)
        => Task.WhenAll(Sentinels.Select(s => ReadSentinelAsync(s, cancellationToken)));

    /// <summary>
    /// Returns the region's primary; null if there is none. If Sentinels monitor the region, the primary must match their newest
    /// configuration. Otherwise, it must be the only server with this role.
    /// </summary>
    public static ServerState? PrimaryOf(IReadOnlyList<ServerState> servers, IReadOnlyList<SentinelState> sentinels)
    {
        if (sentinels.Where(s => s.Primary is not null).MaxBy(s => s.Epoch) is { } newest)
        {
            return servers.FirstOrDefault(s => s.IsPrimary && s.Link.Node.Equals(newest.Primary));
        }

        var primaries = servers.Where(s => s.IsPrimary).ToList();
        return primaries is [var only] ? only : null;
    }

    /// <summary>Queries the servers and Sentinels at the same time.</summary>
    public async Task<RegionNodes> ReadAsync(CancellationToken cancellationToken)
    {
        var sentinels = ReadSentinelsAsync(cancellationToken);
        var servers = await ReadServersAsync(cancellationToken).ConfigureAwait(false);
        return new RegionNodes(Name, servers, await sentinels.ConfigureAwait(false));
    }

    /// <summary>Queries the servers and Sentinels, and returns the region's primary; null if there is none.</summary>
    public async Task<ServerState?> FindPrimaryAsync(CancellationToken cancellationToken)
    {
        var nodes = await ReadAsync(cancellationToken).ConfigureAwait(false);
        return nodes.Primary;
    }

    public bool ReplicatesFromOtherRegion(ServerState server)
        => server.Primary is not null && !Region.HasServer(server.Primary);

    /// <summary>Returns true if a standby's main replica is connected to the active region and has its data.</summary>
    public bool IsInSync(ServerState head, RegionPermit? active)
        => active is not null && head.HasDataOf(active.Value) && head.Info.IsLinked && ReplicatesFromOtherRegion(head);

    /// <summary>Returns the address at which the other region reaches a server in this region.</summary>
    public EndPoint AddressForOther(NodeLink server) => Region.FromOutside(server.Node);

    /// <summary>Makes a server replicate from another one in this region, and saves this in its configuration file.</summary>
    /// <param name="server">The server.</param>
    /// <param name="primary">The other server.</param>
    /// <param name="isPromotable">Whether Sentinels may promote the server.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task FollowAsync(
        NodeLink server,
        NodeLink primary,
        bool isPromotable,
        CancellationToken cancellationToken)
    {
        object[][] commands = [.. ReplicaSettings(Region, isPromotable), ReplicaOf(primary.Node)];
        await server.PipelineAsync(cancellationToken, commands).ConfigureAwait(false);
        await SaveConfigurationAsync(server, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Makes a standby's main replica replicate from the active region. The same transaction checks that the server was not promoted in the
    /// meantime. Otherwise, the server would lose the writes that it has accepted since its promotion.
    /// </summary>
    /// <exception cref="RegionException">The server was promoted.</exception>
    /// <param name="head">The main replica.</param>
    /// <param name="primary">The address at which the main replica reaches the active region's primary.</param>
    /// <param name="active">The active region.</param>
    /// <param name="activeEpoch">The epoch of the active region. If the server has a higher epoch from its own region, it was promoted.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <param name="otherCommands">Additional commands for the transaction.</param>
    public async Task FollowOtherAsync(
        NodeLink head,
        EndPoint primary,
        RegionDefinition active,
        long activeEpoch,
        CancellationToken cancellationToken,
        params object[][] otherCommands)
    {
        await head.PipelineAsync(cancellationToken, ReplicaSettings(active, isPromotable: false)).ConfigureAwait(false);
        object[][] transaction = [["MULTI"], .. otherCommands, ReplicaOf(primary), ["EXEC"]];

        // Whenever the active region renews its permit, the watched key changes, and the transaction must be repeated.
        for (var attempt = 0; attempt < 100; attempt++)
        {
            var watched = await head.PipelineAsync(
                cancellationToken,
                ["WATCH", RegionPermit.LastKey],
                ["GET", RegionPermit.LastKey]).ConfigureAwait(false);
            var last = RegionPermit.Parse(watched[1] as string);
            if (last?.Region == Name && last?.Epoch > activeEpoch)
            {
                await head.ExecuteAsync(cancellationToken, "UNWATCH").ConfigureAwait(false);
                throw new RegionException($"{head.Name} has become the primary of '{last}' in the meantime");
            }

            var replies = await head.PipelineAsync(cancellationToken, transaction).ConfigureAwait(false);
            if (replies[^1] is object?[])
            {
                await SaveConfigurationAsync(head, cancellationToken).ConfigureAwait(false);
                return;
            }
        }

        throw new RegionException($"{head.Name} could not be made a replica of {EndPointCollection.ToString(primary)}");
    }

    /// <summary>Returns the commands that set the credentials for replication from a region, and the priority.</summary>
    public static object[][] ReplicaSettings(RegionDefinition source, bool isPromotable) =>
    [
        ["CONFIG", "SET", "masteruser", source.AuthUser ?? ""],
        ["CONFIG", "SET", "masterauth", source.AuthPassword ?? ""],
        ["CONFIG", "SET", "replica-priority", isPromotable ? 100 : 0],
    ];

    public static object[] ReplicaOf(EndPoint primary)
    {
        var (host, port) = NodeAddress.HostAndPort(primary);
        return ["REPLICAOF", host, port];
    }

    /// <summary>Saves a server's configuration, so that the server keeps its role after a restart.</summary>
    public static async Task SaveConfigurationAsync(NodeLink server, CancellationToken cancellationToken)
    {
        try
        {
            await server.ExecuteAsync(cancellationToken, "CONFIG", "REWRITE").ConfigureAwait(false);
        }
        catch (RedisServerException e) when (e.Message.Contains("without a config file", StringComparison.Ordinal))
        {
            // Without a configuration file, the command line determines the server's role after a restart.
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var link in Servers.Concat(Sentinels))
        {
            await link.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async Task<SentinelState> ReadSentinelAsync(NodeLink sentinel, CancellationToken cancellationToken)
    {
        try
        {
            var reply = await sentinel.ExecuteAsync(cancellationToken, "SENTINEL", "MASTER", Region.Service)
                .ConfigureAwait(false);
            var fields = NodeFields.OfReply(reply);
            return new SentinelState(sentinel, true, fields.Address, fields.Number("config-epoch"));
        }
        catch (RedisServerException e) when (SentinelView.MonitorsNothing(e))
        {
            return new SentinelState(sentinel, true, null, -1);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested && e.IsRedisError())
        {
            return new SentinelState(sentinel, false, null, -1);
        }
    }
}

/// <summary>Describes the state of a server. Immutable.</summary>
/// <param name="Link">The connection to the server.</param>
/// <param name="Info">The server's replication state.</param>
/// <param name="Last">
/// The latest write permit in the server's data, which shows the region and epoch that the data comes from; null if there is none.
/// </param>
/// <param name="HandOver">The write permit that is being handed over to the other region; null if there is none.</param>
/// <param name="IsEmpty">Whether the server has no keys.</param>
internal sealed record ServerState(
    NodeLink Link,
    ReplicationInfo Info,
    RegionPermit? Last,
    RegionPermit? HandOver,
    bool IsEmpty)
{
    public bool IsPrimary => Info.IsPrimary;

    public EndPoint? Primary => Info.Primary;

    /// <summary>Gets the epoch that the server's data comes from; 0 if there is none.</summary>
    public long Epoch => Last?.Epoch ?? 0;

    /// <summary>Returns true if the server's data comes from a region and epoch. The latest writes may still be missing.</summary>
    public bool HasDataOf(RegionPermit permit) => Last == permit;
}

/// <summary>Describes the state of a Sentinel. Immutable.</summary>
/// <param name="Link">The connection to the Sentinel.</param>
/// <param name="IsReached">Whether the Sentinel responded.</param>
/// <param name="Primary">The primary that the Sentinel monitors; null if it does not monitor the region.</param>
/// <param name="Epoch">The Sentinel's configuration epoch.</param>
internal sealed record SentinelState(NodeLink Link, bool IsReached, EndPoint? Primary, long Epoch)
{
    /// <summary>Gets a value indicating whether the Sentinel has responded that it does not monitor the region.</summary>
    public bool IsIdle => IsReached && Primary is null;
}

/// <summary>The state of a region's Sentinels, and of its servers that responded. Immutable.</summary>
internal sealed record RegionNodes(string Name, IReadOnlyList<ServerState> Servers, SentinelState[] Sentinels)
{
    public ServerState? Primary => RegionServers.PrimaryOf(Servers, Sentinels);
}
