using System.Diagnostics;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>
/// Makes the servers in a region accept writes, once the region has acquired the lease and the witnesses have recorded it as active. Each
/// step changes only what is necessary, so any agent or operator can continue an interrupted promotion.
/// </summary>
internal sealed class RegionPromotion(
    RegionServers own,
    RegionServers other,
    RegionOptions options,
    WritePermitIssuer permits,
    ILogger logger)
{
    /// <summary>
    /// Checks a server of the active region before its first permit, for example after a failover or a restart.
    /// </summary>
    /// <param name="server">The server.</param>
    /// <param name="required">The stamp that the witnesses have recorded.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="RegionException">The server may lack data.</exception>
    public async Task RequireDataAsync(ServerState server, RegionStamp required, CancellationToken cancellationToken)
    {
        if (await FindMissingDataAsync(server, required, cancellationToken).ConfigureAwait(false) is { } reason)
        {
            throw new RegionException(
                $"{server.Link.Name} gets no write permit, because {reason}. To continue with the standby's data, run "
                + $"'region promote {other.Name}'. To continue with this data and overwrite the standby, run "
                + $"'region promote {own.Name} --accept-loss'.");
        }
    }

    /// <summary>Returns true if the Sentinels must forget another primary, so that services can find this server.</summary>
    /// <exception cref="RegionException">They must, but one of them does not respond.</exception>
    public async Task<bool> MustResetSentinelsAsync(ServerState head, CancellationToken cancellationToken)
    {
        var sentinels = await own.ReadSentinelsAsync(cancellationToken).ConfigureAwait(false);
        var named = sentinels.MaxBy(s => s.Epoch)?.Primary;
        if (named is null || head.Link.Node.Equals(named))
        {
            return false;
        }

        if (Array.Find(sentinels, s => !s.IsReached) is { } silent)
        {
            throw new RegionException(
                $"Sentinel {silent.Link.Name} does not respond. "
                + "Start or replace it before the promotion, because it could later bring back a former primary.");
        }

        return true;
    }

    /// <summary>Performs the steps that must precede the first write.</summary>
    public async Task PromoteAsync(
        ServerState head,
        RegionLease lease,
        RegionOperation operation,
        CancellationToken cancellationToken)
    {
        var started = Stopwatch.GetTimestamp();
        await RegionFailback.AllowWritesAsync(head, lease.Epoch, cancellationToken).ConfigureAwait(false);
        if (!head.IsPrimary || head.Settings["masteruser"] == RegionStandby.User)
        {
            // The permit cannot be part of this transaction, because a replica rejects transactions with writes.
            object[][] commands = [["REPLICAOF", "NO", "ONE"], own.OwnCredentials()];
            await RegionServers.ReconfigureAsync(head, lease.Epoch, commands, cancellationToken)
                .ConfigureAwait(false);
        }

        operation.Step(PromotionStep.Promoted);
        await permits.GrantAsync(head, lease, cancellationToken).ConfigureAwait(false);
        operation.Step(PromotionStep.Permitted);
        logger.LogInformation(
            "{Head} accepts writes for region {Region}, epoch {Epoch}, {Elapsed:0} ms after the promotion command.",
            head.Link.Name,
            lease.Region,
            lease.Epoch,
            Stopwatch.GetElapsedTime(started).TotalMilliseconds);
    }

    /// <summary>Performs the steps that can follow the first write.</summary>
    public async Task FinishAsync(
        NodeLink head,
        RegionLease lease,
        RegionOperation operation,
        CancellationToken cancellationToken)
    {
        // Configures the Sentinels first, because services need them to find the primary.
        await MonitorAsync(head, cancellationToken).ConfigureAwait(false);
        operation.Step(PromotionStep.Monitored);

        var nodes = await own.ReadAsync(cancellationToken).ConfigureAwait(false);
        await JoinAsync(head, lease.Epoch, nodes, cancellationToken).ConfigureAwait(false);
        operation.Step(PromotionStep.Followed);
    }

    /// <summary>
    /// Makes servers replicate from the primary if they have missed its promotion, and makes them promotable once they
    /// are in sync. Leaves alone every server that the Sentinels may be promoting.
    /// </summary>
    public async Task JoinAsync(NodeLink primary, long epoch, RegionNodes nodes, CancellationToken cancellationToken)
    {
        if (nodes.Sentinels.Any(s => s.IsFailingOver))
        {
            return;
        }

        foreach (var server in nodes.Servers.Where(s => s.Link != primary))
        {
            var hasOwnCredentials = server.Settings["masteruser"] != RegionStandby.User;
            var isFollowing = hasOwnCredentials && primary.Node.Equals(server.Primary);
            var isStandbyReplica = !server.IsPrimary && !server.IsPromotable;
            if (!isFollowing && (server.Epoch < epoch || isStandbyReplica))
            {
                await TryReconfigureAsync(server, server.Epoch, own.Follow(primary)).ConfigureAwait(false);
            }
            else if (isStandbyReplica && server.Info.IsLinked)
            {
                await TryReconfigureAsync(server, epoch, [RegionServers.Priority(isPromotable: true)])
                    .ConfigureAwait(false);
            }
        }

        async Task TryReconfigureAsync(ServerState server, long maxEpoch, object[][] commands)
        {
            try
            {
                await RegionServers.ReconfigureAsync(server, maxEpoch, commands, cancellationToken)
                    .ConfigureAwait(false);
            }
            catch (Exception e) when (e is RegionException || e.IsNodeFailure(cancellationToken))
            {
                logger.LogWarning(
                    "{Server} is not a promotable replica of {Primary} yet. The agent will try again: {Reason}",
                    server.Link.Name,
                    primary.Name,
                    e.Message);
            }
        }
    }

    /// <summary>Makes the region's Sentinels monitor the new primary. Skips Sentinels that already monitor the region.</summary>
    public async Task MonitorAsync(NodeLink head, CancellationToken cancellationToken)
    {
        var sentinels = await own.ReadSentinelsAsync(cancellationToken).ConfigureAwait(false);
        foreach (var sentinel in sentinels.Where(s => s.IsIdle))
        {
            try
            {
                await sentinel.Link.PipelineAsync(cancellationToken, [.. MonitorCommands(head)]).ConfigureAwait(false);
            }
            catch (RedisServerException e) when (e.Message.Contains("Duplicate", StringComparison.Ordinal))
            {
                // Another instance has already configured this Sentinel.
            }
            catch (Exception e) when (e.IsNodeFailure(cancellationToken))
            {
                logger.LogWarning(
                    "Sentinel {Sentinel} does not monitor {Head} yet: {Reason}",
                    sentinel.Link.Name,
                    head.Name,
                    e.Message);
            }
        }
    }

    private async Task<string?> FindMissingDataAsync(
        ServerState server,
        RegionStamp required,
        CancellationToken cancellationToken)
    {
        // A server that loads an append-only file starts a new replication history. One that loads a snapshot does not.
        var stamp = server.Stamp;
        var hasHistory = stamp.ReplicationId == server.Info.Id || stamp.ReplicationId == server.Info.SecondId;
        var hasAppendOnlyFile = server.Settings["appendonly"] == "yes";
        if (hasHistory && hasAppendOnlyFile && stamp.Region == own.Name && stamp.Epoch >= required.Epoch)
        {
            // After a failover, only writes below level Replica can be missing.
            return null;
        }

        if (stamp.Region == other.Name && !stamp.IsClosed)
        {
            // The interrupted promotion may have chosen another server, which has more writes after the same stamp.
            var servers = await own.ReadServersAsync(cancellationToken).ConfigureAwait(false);
            if (own.FindDoubtAbout(server, servers) is { } doubt)
            {
                return doubt;
            }
        }

        if (stamp.IsBefore(required))
        {
            return "it lacks data that the region has had";
        }

        var standby = await other.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        if (standby.FirstOrDefault(s => s.Stamp.Region == own.Name && stamp.IsBefore(s.Stamp)) is { } ahead)
        {
            return $"it lacks data that {ahead.Link.Name} in the standby has";
        }

        // The stamps cannot show whether a restarted server has the writes after the last one.
        var hasRestarted = stamp.Epoch > 0 && !hasHistory && stamp.RunId != server.RunId;
        var flushesEveryWrite = hasAppendOnlyFile
            && server.Settings["appendfsync"] == "always"
            && server.Settings["no-appendfsync-on-rewrite"] == "no";
        return hasRestarted && !flushesEveryWrite
            ? "it has restarted without 'appendfsync always', and may lack its last writes"
            : null;
    }

    private IEnumerable<object[]> MonitorCommands(NodeLink primary)
    {
        var (host, port) = NodeAddress.HostAndPort(primary.Node);
        var service = own.Region.Service;
        var quorum = (own.Sentinels.Count / 2) + 1;
        yield return ["SENTINEL", "MONITOR", service, host, port, quorum];
        yield return
        [
            "SENTINEL", "SET", service,
            "down-after-milliseconds", (long)options.DownAfter.TotalMilliseconds,
            "failover-timeout", (long)options.FailoverTimeout.TotalMilliseconds,
            "parallel-syncs", 1,
        ];

        var connection = own.Region.Connection;
        if (!string.IsNullOrEmpty(connection.Password))
        {
            yield return ["SENTINEL", "SET", service, "auth-pass", connection.Password];
            if (!string.IsNullOrEmpty(connection.User))
            {
                yield return ["SENTINEL", "SET", service, "auth-user", connection.User];
            }
        }
    }
}
