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
    private string? _problem;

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
        ServerState? primary,
        long epoch,
        Func<Task<bool>> isStandby,
        CancellationToken cancellationToken)
    {
        _problem = null;
        await StopMonitoringAsync(cancellationToken, isStandby).ConfigureAwait(false);
        var servers = await own.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        if (HeadOf(servers) is not { } head)
        {
            return null;
        }

        if (primary is not null && !active.AddressForOther(primary.Link).Equals(head.Primary))
        {
            // The region may have been promoted since the last query of the witnesses.
            var isAttached = await isStandby().ConfigureAwait(false)
                && await TryAttachAsync(head, primary, epoch, cancellationToken).ConfigureAwait(false);
            if (!isAttached)
            {
                Attention = _problem;
                return head;
            }
        }

        foreach (var server in servers.Where(s => s.Link != head.Link && !head.Link.Node.Equals(s.Primary)))
        {
            await FollowHeadAsync(server, head, cancellationToken).ConfigureAwait(false);
        }

        if (primary is not null)
        {
            Attention = _problem;
        }

        return head;
    }

    /// <summary>
    /// Returns the main replica, or the server that should become it. A former primary takes precedence over its replicas, because it may
    /// have writes that must not be lost.
    /// </summary>
    public ServerState? HeadOf(IReadOnlyList<ServerState> servers)
        => servers
            .OrderByDescending(own.ReplicatesFromOtherRegion)
            .ThenByDescending(s => s.IsPrimary && !s.IsEmpty)
            .ThenByDescending(s => s.Info.Replicas.Count)
            .ThenByDescending(s => s.Info.Offset)
            .FirstOrDefault();

    /// <summary>
    /// Returns the server's writes that the primary does not have. Returns null if the two have no replication history in common, because
    /// these writes are then unknown.
    /// </summary>
    public static async Task<IReadOnlyList<string[]>?> GetDivergedWritesAsync(
        ServerState server,
        ServerState primary,
        CancellationToken cancellationToken)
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
        var current = await ReadAgainAsync(server, cancellationToken).ConfigureAwait(false);
        var commands = await ReplicationTail
            .ReadAsync(server.Link, common.Id, common.Offset, current.Info.Offset, cancellationToken)
            .ConfigureAwait(false);
        var writes = ReplicationTail.Writes(commands, isPermitted: permit is not null);
        return await OnlyDeleteMissingKeysAsync(writes, primary, cancellationToken).ConfigureAwait(false) ? [] : writes;
    }

    /// <summary>
    /// Returns true if the writes only delete keys that the primary does not have either. Both servers have then deleted the same expired
    /// keys independently.
    /// </summary>
    private static async Task<bool> OnlyDeleteMissingKeysAsync(
        IReadOnlyList<string[]> writes,
        ServerState primary,
        CancellationToken cancellationToken)
    {
        if (!writes.All(write => write is ["SELECT", "0"] || ReplicationTail.IsDeletion(write)))
        {
            return false;
        }

        var keys = writes.Where(ReplicationTail.IsDeletion).SelectMany(write => write[1..]).ToArray();
        return keys.Length > 0
            && await primary.Link.ExecuteAsync(cancellationToken, ["EXISTS", .. keys]).ConfigureAwait(false) is 0L;
    }

    private static async Task<ServerState> ReadAgainAsync(ServerState server, CancellationToken cancellationToken)
        => await RegionServers.ReadServerAsync(server.Link, cancellationToken).ConfigureAwait(false)
            ?? throw new IOException($"{server.Link.Name} does not respond.");

    /// <summary>
    /// Makes the region's Sentinels stop monitoring it. Otherwise, they would start a failover when the region's primary becomes a replica.
    /// </summary>
    public async Task StopMonitoringAsync(CancellationToken cancellationToken, Func<Task<bool>>? isStandby = null)
    {
        var sentinels = await own.ReadSentinelsAsync(cancellationToken).ConfigureAwait(false);
        var monitoring = sentinels.Where(s => s.Primary is not null).ToList();
        if (monitoring.Count > 0 && isStandby is not null && !await isStandby().ConfigureAwait(false))
        {
            return;
        }

        foreach (var sentinel in monitoring)
        {
            try
            {
                await sentinel.Link.ExecuteAsync(cancellationToken, "SENTINEL", "REMOVE", own.Region.Service)
                    .ConfigureAwait(false);
                logger.LogInformation(
                    "Sentinel {Sentinel} no longer monitors region {Region}, which is a standby.",
                    sentinel.Link.Name,
                    own.Name);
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
    private async Task<bool> TryAttachAsync(
        ServerState head,
        ServerState primary,
        long epoch,
        CancellationToken cancellationToken)
    {
        var mayHaveDiverged = head.Info.Id != primary.Info.Id
            && head.Info.Offset >= ReplicationInfo.Common(head.Info, primary.Info)?.Offset;
        if (!head.IsPrimary && mayHaveDiverged)
        {
            // Disconnects the server from its former primary, which could return and change the data while the writes are read. Also, a
            // replica that is not connected to its primary refuses to send its replication stream.
            await head.Link.ExecuteAsync(cancellationToken, "REPLICAOF", "NO", "ONE").ConfigureAwait(false);
            head = await ReadAgainAsync(head, cancellationToken).ConfigureAwait(false);
        }

        var diverged = await GetDivergedWritesAsync(head, primary, cancellationToken).ConfigureAwait(false);
        if (diverged is null)
        {
            ReportProblem(head, "its replication history has nothing in common with the active region");
            return false;
        }

        if (diverged.Count > 0
            && await ReplayAsync(head, primary, diverged, cancellationToken).ConfigureAwait(false) is { } problem)
        {
            ReportProblem(head, problem);
            return false;
        }

        var address = active.AddressForOther(primary.Link);
        await own.FollowOtherAsync(head.Link, address, active.Region, epoch, cancellationToken).ConfigureAwait(false);
        logger.LogInformation(
            "{Head} now replicates from {Primary} in region {Region}.",
            head.Link.Name,
            primary.Link.Name,
            active.Name);
        return true;
    }

    /// <summary>Replays the missing writes on the primary, but never twice, because a second <c>INCR</c> would change the result.</summary>
    /// <returns>The reason why the writes could not be replayed; null if the primary now has them.</returns>
    private async Task<string?> ReplayAsync(
        ServerState head,
        ServerState primary,
        IReadOnlyList<string[]> writes,
        CancellationToken cancellationToken)
    {
        // Writes that come from the active region can be replayed there. Other writes come from a region that was cut off, and need a
        // failback.
        if (head.Last?.Region != active.Name)
        {
            return $"it has {writes.Count} writes that the active region does not have";
        }

        var begun = $"{head.Info.Id} {writes.Count} begun";
        var done = $"{head.Info.Id} {writes.Count} done";
        var target = primary.Link;
        var earlierReplay = await target.ReadTextAsync(cancellationToken, "GET", RegionPermit.ReplayedKey)
            .ConfigureAwait(false);
        if (earlierReplay == done)
        {
            return null;
        }

        if (earlierReplay == begun)
        {
            return $"a failover lost {writes.Count} of its writes, "
                + "and only some of them were replayed in the active region";
        }

        await target.ExecuteAsync(cancellationToken, "SET", RegionPermit.ReplayedKey, begun).ConfigureAwait(false);
        try
        {
            await ReplicationTail.ReplayAsync(target, writes, cancellationToken).ConfigureAwait(false);
        }
        catch (RedisServerException e)
        {
            return $"a failover lost {writes.Count} of its writes, "
                + $"and the active region rejected one of them: {e.Message}";
        }

        await target.ExecuteAsync(cancellationToken, "SET", RegionPermit.ReplayedKey, done).ConfigureAwait(false);
        logger.LogWarning(
            "Replayed {Count} acknowledged writes that a failover in region {Region} had lost. {Head} still had them.",
            writes.Count,
            active.Name,
            head.Link.Name);
        return null;
    }

    private async Task FollowHeadAsync(ServerState server, ServerState head, CancellationToken cancellationToken)
    {
        if (server.IsPrimary
            && await GetDivergedWritesAsync(server, head, cancellationToken).ConfigureAwait(false) is not { Count: 0 })
        {
            ReportProblem(server, "it may have writes that the main replica of its region does not have");
            return;
        }

        try
        {
            await own.FollowAsync(server.Link, head.Link, isPromotable: false, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (e.IsNodeFailure(cancellationToken))
        {
            logger.LogDebug(e, "Could not make {Server} replicate from {Head}.", server.Link.Name, head.Link.Name);
        }
    }

    private void ReportProblem(ServerState server, string reason)
    {
        var attention = $"{server.Link.Name} does not replicate, because {reason}. Run a failback.";
        // Each check finds the problem again, but it is logged only once.
        if (attention != Attention)
        {
            logger.LogError("An operator must repair the standby region {Region}: {Attention}", own.Name, attention);
        }

        _problem = attention;
    }
}
