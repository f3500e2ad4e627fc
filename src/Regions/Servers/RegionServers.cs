using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>Connects to a region's servers and Sentinels. Safe for concurrent use.</summary>
internal sealed class RegionServers : IAsyncDisposable
{
    public const string MinReplicas = "min-replicas-to-write";

    private const int MaxAttempts = 100;

    /// <param name="region">The region.</param>
    /// <param name="fromOutside">Whether this instance runs in the other region.</param>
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
            ["INFO", "server", "replication"],
            ["CONFIG", "GET", "*append*", "replica-priority", "masteruser", "masterauth", MinReplicas],
            ["ROLE"],
            ["MGET", WritePermit.LastKey, WritePermit.FormerKey, WritePermit.HandOverKey],
            ["DBSIZE"]).ConfigureAwait(false);
        if (replies is not [string info, var settings, object?[] role, object?[] keys, long size])
        {
            return null;
        }

        return new ServerState(server, NodeFields.OfInfo(info), NodeFields.OfReply(settings))
        {
            LinkState = role is ["slave", _, _, string state, ..] ? state : null,
            Stamp = RegionStamp.Parse(keys[0] as string),
            Former = RegionStamp.Parse(keys[1] as string),
            HandOver = WritePermit.Parse(keys[2] as string),
            IsEmpty = size == 0,
        };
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

    public bool ReplicatesFromOtherRegion(ServerState server) => server.ReplicatesFromOutside(Region);

    /// <summary>
    /// Returns the server with the most recent data; null if none responds. In a standby, this is the main replica.
    /// </summary>
    /// <remarks>
    /// The servers respond at different times, so a replica can seem to be ahead of its source. The source therefore
    /// comes first. A link to the other region proves nothing, because a server can take a minute to notice its loss.
    /// </remarks>
    public ServerState? HeadOf(IReadOnlyList<ServerState> servers)
        => servers
            .OrderBy(s => servers.Any(s.IsCopyOf))
            .ThenByDescending(s => s.Epoch)
            .ThenByDescending(s => s.IsPrimary && s.Stamp.RunId == s.RunId)
            .ThenByDescending(s => s.Stamp.Time)
            .ThenByDescending(ReplicatesFromOtherRegion)
            .ThenByDescending(s => s.IsPrimary)
            .ThenByDescending(s => s.Info.Offset)
            .FirstOrDefault();

    /// <summary>
    /// Returns true if a server has been the main replica too, and may have writes that <paramref name="head"/> lacks.
    /// Only offsets show the writes after the last stamp, and a restart resets them.
    /// </summary>
    public bool MayBeAhead(ServerState server, ServerState head)
    {
        var isSource = server.IsPrimary || ReplicatesFromOtherRegion(server);
        if (!isSource || server.Link == head.Link || server.Stamp.IsBefore(head.Stamp))
        {
            return false;
        }

        return ReplicationInfo.Common(server.Info, head.Info) is not { } common || common.Offset <= server.Info.Offset;
    }

    /// <summary>
    /// Returns the reason why <paramref name="head"/> may lack a write at level Region; null if it has them all. Only
    /// the main replica acknowledges these writes, and any server may have had that role last.
    /// </summary>
    public string? FindDoubtAbout(ServerState head, IReadOnlyList<ServerState> servers)
    {
        if (Servers.Except(servers.Select(s => s.Link)).FirstOrDefault() is { } silent)
        {
            return $"{silent.Name} does not respond, and may have more data than {head.Link.Name}";
        }

        return servers.FirstOrDefault(s => MayBeAhead(s, head)) is { } rival
            ? $"{rival.Link.Name} has also been the main replica, and may have more data than {head.Link.Name}"
            : null;
    }

    /// <summary>Returns the address at which the other region reaches a server in this region.</summary>
    public EndPoint AddressForOther(NodeLink server) => Region.FromOutside(server.Node);

    /// <summary>Returns the commands that make a server replicate from another one in this region, as not promotable.</summary>
    public object[][] Follow(NodeLink primary)
        => [OwnCredentials(), Priority(isPromotable: false), ReplicaOf(primary.Node)];

    /// <summary>Returns the command that sets the credentials for replication within this region.</summary>
    public object[] OwnCredentials() => Credentials(Region.AuthUser ?? "", Region.AuthPassword ?? "");

    public static object[] Credentials(string user, string password)
        => ["CONFIG", "SET", "masteruser", user, "masterauth", password];

    public static object[] Priority(bool isPromotable) => ["CONFIG", "SET", "replica-priority", isPromotable ? 100 : 0];

    public static object[] ReplicaOf(EndPoint primary)
    {
        var (host, port) = NodeAddress.HostAndPort(primary);
        return ["REPLICAOF", host, port];
    }

    /// <summary>
    /// Changes a server's role or settings and saves them, in one transaction. Each new primary gets a new epoch, so
    /// the check of the epoch keeps a delayed caller from demoting it.
    /// </summary>
    /// <param name="state">The state of the server, as the caller has checked it.</param>
    /// <param name="maxEpoch">The highest epoch that the server's data may have.</param>
    /// <param name="commands">The commands.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <param name="unsaved">Further commands, whose settings must not survive a restart.</param>
    /// <exception cref="RegionException">The server has restarted, or has data of a higher epoch.</exception>
    public static async Task ReconfigureAsync(
        ServerState state,
        long maxEpoch,
        object[][] commands,
        CancellationToken cancellationToken,
        params object[][] unsaved)
    {
        var server = state.Link;
        object[][] transaction = [["MULTI"], .. commands, ["CONFIG", "REWRITE"], .. unsaved, ["EXEC"]];

        // Whenever the active region renews its permit, the watched key changes, and the transaction must be repeated.
        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            var watched = await server.PipelineAsync(
                cancellationToken,
                ["INFO", "server"],
                ["UNWATCH"],
                ["WATCH", WritePermit.LastKey],
                ["GET", WritePermit.LastKey]).ConfigureAwait(false);
            state.RequireSameProcess((string)watched[0]!);
            var stamp = RegionStamp.Parse(watched[^1] as string);
            if (stamp.Epoch > maxEpoch)
            {
                throw new RegionException($"{server.Name} has received data written under permit '{stamp.Permit}' in the meantime.");
            }

            try
            {
                var replies = await server.PipelineAsync(cancellationToken, transaction).ConfigureAwait(false);
                if (replies[^1] is not null)
                {
                    return;
                }
            }
            catch (RedisServerException e) when (e.Message.Contains("without a config file", StringComparison.Ordinal))
            {
                // The other commands have run. The command line determines the server's role after a restart.
                return;
            }
        }

        throw new RegionException($"{server.Name} could not be reconfigured, because its data changes too often.");
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var link in Servers.Concat(Sentinels))
        {
            await link.DisposeAsync().ConfigureAwait(false);
        }
    }

    // A SentinelView would name the promoted replica before the failover has ended, and needs six more commands.
    private async Task<SentinelState> ReadSentinelAsync(NodeLink sentinel, CancellationToken cancellationToken)
    {
        try
        {
            var reply = await sentinel.ExecuteAsync(cancellationToken, "SENTINEL", "MASTER", Region.Service)
                .ConfigureAwait(false);
            var fields = NodeFields.OfReply(reply);
            return new SentinelState(sentinel, true, fields.Address, fields.Number("config-epoch"))
            {
                IsFailingOver = fields.HasFlag("failover_in_progress"),
                ReachesPrimary = fields["flags"] == "master",
            };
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
