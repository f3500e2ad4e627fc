using System.Net;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>
/// Keeps the servers in a region in the standby role. One server, the main replica, replicates from the active region's primary. The other
/// servers replicate from the main replica. No Sentinel monitors these servers. This class never overwrites writes that the active region
/// does not have.
/// </summary>
internal sealed class RegionStandby(RegionServers own, RegionServers active, ILogger logger)
{
    // The problem that the current check has found.
    private string? _found;

    /// <summary>Gets the problem that an operator must solve; null if there is none.</summary>
    public string? Attention { get; private set; }

    /// <summary>Checks the servers, and reconfigures those that do not replicate from the right server.</summary>
    /// <param name="primary">The primary of the active region; null if it cannot be reached.</param>
    /// <param name="epoch">
    /// The epoch of the active region. A server with a higher epoch from its own region was promoted in the meantime.
    /// </param>
    /// <param name="isStandby">
    /// Asks the witnesses whether the region is still a standby. Called before servers or Sentinels are changed.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The state of the main replica before any change; null if no server responds.</returns>
    public async Task<ServerState?> ReconcileAsync(
        ServerState? primary, long epoch, Func<Task<bool>> isStandby, CancellationToken cancellationToken)
    {
        _found = null;
        await ForgetAsync(cancellationToken, isStandby).ConfigureAwait(false);
        var servers = await own.LookAsync(cancellationToken).ConfigureAwait(false);
        if (HeadOf(servers) is not { } head)
        {
            return null;
        }
        if (primary is not null)
        {
            var target = active.AddressForOther(primary.Link);
            if (!target.Equals(head.Primary))
            {
                // The region may have been promoted since the last query of the witnesses.
                if (!await isStandby().ConfigureAwait(false) || !await AttachAsync(head, primary, target, epoch, cancellationToken)
                    .ConfigureAwait(false))
                {
                    Attention = _found;
                    return head;
                }
            }
        }
        foreach (var server in servers.Where(s => !ReferenceEquals(s, head) && !head.Link.Node.Equals(s.Primary)))
        {
            await ChainAsync(server, head, cancellationToken).ConfigureAwait(false);
        }
        if (primary is not null)
        {
            Attention = _found;
        }
        return head;
    }

    /// <summary>
    /// Returns the main replica, or the server that should become it. A former primary takes precedence over its replicas, because it may
    /// have writes that must not be lost.
    /// </summary>
    public ServerState? HeadOf(IReadOnlyList<ServerState> servers)
        => servers.OrderByDescending(s => s.Primary is { } p && !own.Region.HasServer(p)).ThenByDescending(s => s.IsPrimary && !s.IsEmpty)
            .ThenByDescending(s => s.Info.Replicas.Count).ThenByDescending(s => s.Info.Offset).FirstOrDefault();

    /// <summary>
    /// Returns the server's writes that the primary does not have. Returns null if the two have no replication history in common, because
    /// these writes are then unknown.
    /// </summary>
    public static async Task<IReadOnlyList<string[]>?> GetDivergedWritesAsync(
        ServerState server, ServerState primary, CancellationToken cancellationToken)
    {
        if (server.Info.Id == primary.Info.Id)
        {
            // The server replicates from this primary. The server's offset can only be higher because it was read later.
            return [];
        }
        if (ReplicationInfo.Common(server.Info, primary.Info) is not { } common)
        {
            return server.IsEmpty ? [] : null;
        }
        if (server.Info.Offset < common.Offset)
        {
            return [];
        }
        // When an expired permit is read, Redis deletes it. The deletion appears in the replication stream, and shows when the permit
        // expired.
        var permit = await server.Link.ExecuteAsync(cancellationToken, "GET", RegionPermit.Key).ConfigureAwait(false);
        server = await RegionServers.LookAsync(server.Link, cancellationToken).ConfigureAwait(false)
            ?? throw new IOException($"{server.Link.Name} does not respond.");
        var writes = ReplicationTail.Writes(await ReplicationTail.ReadAsync(server.Link, common.Id, common.Offset, server.Info.Offset,
            cancellationToken).ConfigureAwait(false), isPermitted: permit is not null);
        return await AreGoneThereTooAsync(writes, primary, cancellationToken).ConfigureAwait(false) ? [] : writes;
    }

    /// <summary>
    /// Returns true if the writes only delete keys that the primary does not have either. Both servers have then deleted the same expired
    /// keys independently.
    /// </summary>
    private static async Task<bool> AreGoneThereTooAsync(
        IReadOnlyList<string[]> writes, ServerState primary, CancellationToken cancellationToken)
        => writes.All(w => w is ["SELECT", "0"] || ReplicationTail.IsDeletion(w))
            && writes.Where(ReplicationTail.IsDeletion).SelectMany(w => w[1..]).ToArray() is { Length: > 0 } keys
            && await primary.Link.ExecuteAsync(cancellationToken, ["EXISTS", .. keys]).ConfigureAwait(false) is 0L;

    /// <summary>
    /// Makes the region's Sentinels stop monitoring it. Otherwise, they would start a failover when the region's primary becomes a replica.
    /// </summary>
    public async Task ForgetAsync(CancellationToken cancellationToken, Func<Task<bool>>? isStandby = null)
    {
        var monitoring = (await own.LookAtSentinelsAsync(cancellationToken)
            .ConfigureAwait(false)).Where(s => s.Primary is not null).ToList();
        if (monitoring.Count > 0 && isStandby is not null && !await isStandby().ConfigureAwait(false))
        {
            return;
        }
        foreach (var sentinel in monitoring)
        {
            try
            {
                await sentinel.Link.ExecuteAsync(cancellationToken, "SENTINEL", "REMOVE", own.Region.Service).ConfigureAwait(false);
                logger.LogInformation("Sentinel {Sentinel} no longer monitors region {Region}, which is a standby.", sentinel.Link.Name,
                    own.Region.Name);
            }
            catch (RedisServerException e) when (e.Message.Contains("No such master", StringComparison.Ordinal))
            {
                // Another process has already done this.
            }
        }
    }

    /// <summary>
    /// Makes the main replica replicate from the active region, unless this would delete writes that the active region does not have. If a
    /// failover in the active region has lost writes that this server still has, they are replayed first.
    /// </summary>
    private async Task<bool> AttachAsync(ServerState head, ServerState primary, EndPoint target, long epoch,
        CancellationToken cancellationToken)
    {
        var isReplica = !head.IsPrimary;
        if (isReplica && ReplicationInfo.Common(head.Info, primary.Info) is { } common && head.Info.Offset >= common.Offset
            && !primary.Info.Id.Equals(head.Info.Id, StringComparison.Ordinal))
        {
            // Disconnects the server from its former primary, which could return and change the data while the writes are read. Also, a
            // replica that is not connected to its primary refuses to send its replication stream.
            await head.Link.ExecuteAsync(cancellationToken, "REPLICAOF", "NO", "ONE").ConfigureAwait(false);
            head = await RegionServers.LookAsync(head.Link, cancellationToken).ConfigureAwait(false)
                ?? throw new IOException($"{head.Link.Name} does not respond.");
        }
        var surplus = await GetDivergedWritesAsync(head, primary, cancellationToken).ConfigureAwait(false);
        if (surplus is null)
        {
            return Stop(head, "its replication history has nothing in common with the active region");
        }
        if (surplus.Count > 0)
        {
            // Writes that come from the active region can be replayed there. Other writes come from a region that was cut off, and need a
            // failback.
            if (head.Last?.Region != active.Region.Name)
            {
                return Stop(head, $"it has {surplus.Count} writes that the active region does not have");
            }
            if (!await ReplayAsync(head, primary, surplus, cancellationToken).ConfigureAwait(false))
            {
                return false;
            }
        }
        await own.FollowOtherAsync(head.Link, target, active.Region, epoch, cancellationToken).ConfigureAwait(false);
        logger.LogInformation("{Head} now replicates from {Primary} in region {Region}.", head.Link.Name, primary.Link.Name, active.Region.Name);
        return true;
    }

    /// <summary>Replays the missing writes on the primary, but never twice, because a second <c>INCR</c> would change the result.</summary>
    private async Task<bool> ReplayAsync(
        ServerState head, ServerState primary, IReadOnlyList<string[]> surplus, CancellationToken cancellationToken)
    {
        var (begun, done) = ($"{head.Info.Id} {surplus.Count} begun", $"{head.Info.Id} {surplus.Count} done");
        var replayed = await primary.Link.ExecuteAsync(cancellationToken, "GET", RegionPermit.ReplayedKey).ConfigureAwait(false) as string;
        if (replayed == done)
        {
            return true;
        }
        if (replayed == begun)
        {
            return Stop(head, $"a failover lost {surplus.Count} of its writes, and only some of them were replayed in the active region");
        }
        await primary.Link.ExecuteAsync(cancellationToken, "SET", RegionPermit.ReplayedKey, begun).ConfigureAwait(false);
        try
        {
            await ReplicationTail.ReplayAsync(primary.Link, surplus, cancellationToken).ConfigureAwait(false);
        }
        catch (RedisServerException e)
        {
            return Stop(head, $"a failover lost {surplus.Count} of its writes, and the active region rejected one of them: {e.Message}");
        }
        await primary.Link.ExecuteAsync(cancellationToken, "SET", RegionPermit.ReplayedKey, done).ConfigureAwait(false);
        logger.LogWarning("Replayed {Count} acknowledged writes that a failover in region {Region} had lost. {Head} still had them.",
            surplus.Count, active.Region.Name, head.Link.Name);
        return true;
    }

    private async Task ChainAsync(ServerState server, ServerState head, CancellationToken cancellationToken)
    {
        if (server.IsPrimary && await GetDivergedWritesAsync(server, head, cancellationToken).ConfigureAwait(false) is not { Count: 0 })
        {
            Stop(server, "it may have writes that the main replica of its region does not have");
            return;
        }
        try
        {
            await RegionServers.FollowAsync(server.Link, head.Link.Node, own.Region, priority: false, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (Exception e) when (RegionPromotion.IsAway(e, cancellationToken))
        {
            logger.LogDebug(e, "Could not make {Server} replicate from {Head}.", server.Link.Name, head.Link.Name);
        }
    }

    private bool Stop(ServerState server, string reason)
    {
        var attention = $"{server.Link.Name} does not replicate, because {reason}. Run a failback.";
        // Each check finds the problem again, but it is logged only once.
        if (attention != Attention)
        {
            logger.LogError("An operator must repair the standby region {Region}: {Attention}", own.Region.Name, attention);
        }
        _found = attention;
        return false;
    }
}
