using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>Connects to a region's servers and Sentinels. Safe for concurrent use.</summary>
internal sealed class RegionServers : IAsyncDisposable
{
    private readonly bool _fromOutside;

    /// <param name="region">The region.</param>
    /// <param name="fromOutside">Whether this process runs in the other region.</param>
    /// <param name="bound">The maximum time to wait for a response.</param>
    public RegionServers(RegionDefinition region, bool fromOutside, TimeSpan bound)
    {
        Region = region;
        _fromOutside = fromOutside;
        Servers = [.. region.ServerNodes.Select(Link)];
        Sentinels = [.. region.SentinelNodes.Select(Link)];

        NodeLink Link(EndPoint node) => new(node, region.ReachedAt(node, fromOutside), region.Connection, bound);
    }

    public RegionDefinition Region { get; }

    public IReadOnlyList<NodeLink> Servers { get; }

    public IReadOnlyList<NodeLink> Sentinels { get; }

    /// <summary>Returns the state of each server that responds.</summary>
    public async Task<IReadOnlyList<ServerState>> LookAsync(CancellationToken cancellationToken)
        => [.. (await Task.WhenAll(Servers.Select(s => LookAsync(s, cancellationToken))).ConfigureAwait(false)).OfType<ServerState>()];

    /// <summary>Returns the state of a server; null if the server does not respond or its reply is invalid.</summary>
    public static async Task<ServerState?> LookAsync(NodeLink server, CancellationToken cancellationToken)
    {
        var answers = await server.TryAsync(cancellationToken,
            ["INFO", "replication"], ["MGET", RegionPermit.LastKey, RegionPermit.HandOverKey], ["DBSIZE"]).ConfigureAwait(false);
        return answers is [string info, object?[] and [var last, var handOver], long size]
            ? new ServerState(server, ReplicationInfo.Parse(info), RegionPermit.Parse(last as string),
                RegionPermit.Parse(handOver as string), size == 0)
            : null;
    }

    public Task<SentinelState[]> LookAtSentinelsAsync(CancellationToken cancellationToken)
        => Task.WhenAll(Sentinels.Select(s => LookAtSentinelAsync(s, cancellationToken)));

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

    /// <summary>Queries the servers and Sentinels, and returns the region's primary; null if there is none.</summary>
    public async Task<ServerState?> FindPrimaryAsync(CancellationToken cancellationToken)
    {
        var sentinels = LookAtSentinelsAsync(cancellationToken);
        var servers = await LookAsync(cancellationToken).ConfigureAwait(false);
        return PrimaryOf(servers, await sentinels.ConfigureAwait(false));
    }

    /// <summary>Returns the address at which the other region reaches a server in this region.</summary>
    public EndPoint AddressForOther(NodeLink server) => Region.FromOutside(server.Node);

    /// <summary>Makes a server replicate from another one, and saves this in its configuration file.</summary>
    /// <param name="server">The server.</param>
    /// <param name="primary">The address at which the server reaches the other one.</param>
    /// <param name="of">The region of the other server, which defines the credentials.</param>
    /// <param name="priority">Whether Sentinels may promote the server.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public static async Task FollowAsync(
        NodeLink server, EndPoint primary, RegionDefinition of, bool priority, CancellationToken cancellationToken)
    {
        var (host, port) = NodeAddress.HostAndPort(primary);
        await server.PipelineAsync(cancellationToken, [.. Credentials(of),
            ["CONFIG", "SET", "replica-priority", priority ? 100 : 0], ["REPLICAOF", host, port]]).ConfigureAwait(false);
        await KeepAsync(server, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Makes a standby's main replica replicate from the active region. The same transaction checks that the server was not promoted in the
    /// meantime. Otherwise, the server would lose the writes that it has accepted since its promotion.
    /// </summary>
    /// <exception cref="RegionException">The server was promoted.</exception>
    /// <param name="head">The main replica.</param>
    /// <param name="primary">The address at which the main replica reaches the active region's primary.</param>
    /// <param name="of">The active region.</param>
    /// <param name="below">The epoch of the active region. If the server has a higher epoch from its own region, it was promoted.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <param name="with">Additional commands for the transaction.</param>
    public async Task FollowOtherAsync(
        NodeLink head, EndPoint primary, RegionDefinition of, long below, CancellationToken cancellationToken, params object[][] with)
    {
        var (host, port) = NodeAddress.HostAndPort(primary);
        await head.PipelineAsync(cancellationToken, [.. Credentials(of), ["CONFIG", "SET", "replica-priority", 0]]).ConfigureAwait(false);
        // Whenever the active region renews its permit, the watched key changes, and the transaction must be repeated.
        for (var attempt = 0; attempt < 100; attempt++)
        {
            var last = RegionPermit.Parse((await head.PipelineAsync(cancellationToken, ["WATCH", RegionPermit.LastKey],
                ["GET", RegionPermit.LastKey]).ConfigureAwait(false))[1] as string);
            if (last is { } own && own.Region == Region.Name && own.Epoch > below)
            {
                await head.ExecuteAsync(cancellationToken, "UNWATCH").ConfigureAwait(false);
                throw new RegionException($"{head.Name} has become the primary of '{own}' in the meantime");
            }
            var done = await head.PipelineAsync(cancellationToken, [["MULTI"], .. with, ["REPLICAOF", host, port], ["EXEC"]])
                .ConfigureAwait(false);
            if (done[^1] is object?[])
            {
                await KeepAsync(head, cancellationToken).ConfigureAwait(false);
                return;
            }
        }
        throw new RegionException($"{head.Name} could not be made a replica of {EndPointCollection.ToString(primary)}");
    }

    /// <summary>Returns the commands that set the credentials for replication from a region.</summary>
    public static object[][] Credentials(RegionDefinition of)
        => [["CONFIG", "SET", "masteruser", of.AuthUser ?? ""], ["CONFIG", "SET", "masterauth", of.AuthPassword ?? ""]];

    /// <summary>Saves a server's configuration, so that the server keeps its role after a restart.</summary>
    public static async Task KeepAsync(NodeLink server, CancellationToken cancellationToken)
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

    public override string ToString() => $"{Region.Name}{(_fromOutside ? " from outside" : "")}";

    private async Task<SentinelState> LookAtSentinelAsync(NodeLink sentinel, CancellationToken cancellationToken)
    {
        try
        {
            var fields = NodeFields.OfReply(await sentinel.ExecuteAsync(cancellationToken, "SENTINEL", "MASTER", Region.Service)
                .ConfigureAwait(false));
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
internal sealed record ServerState(NodeLink Link, ReplicationInfo Info, RegionPermit? Last, RegionPermit? HandOver, bool IsEmpty)
{
    public bool IsPrimary => Info.IsPrimary;

    public EndPoint? Primary => Info.Primary;
}

/// <summary>Describes the state of a Sentinel. Immutable.</summary>
/// <param name="Link">The connection to the Sentinel.</param>
/// <param name="IsReached">Whether the Sentinel responded.</param>
/// <param name="Primary">The primary that the Sentinel monitors; null if it does not monitor the region.</param>
/// <param name="Epoch">The Sentinel's configuration epoch.</param>
internal sealed record SentinelState(NodeLink Link, bool IsReached, EndPoint? Primary, long Epoch);
