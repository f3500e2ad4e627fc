using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>
/// Makes the servers in a region accept writes, once the region has acquired the lease and the witnesses have recorded it as active. Each
/// step changes only what is necessary, so any agent or operator can continue an interrupted promotion.
/// </summary>
internal sealed class RegionPromotion(
    RegionServers own, RegionOperator regions, RegionOptions options, PermitWriter permits, ILogger logger)
{
    /// <summary>Performs the remaining steps of the promotion.</summary>
    /// <returns>The new primary.</returns>
    /// <exception cref="RegionException">No server in the region responds.</exception>
    public async Task<NodeLink> RunAsync(RegionLease lease, Activity? activity, CancellationToken cancellationToken)
    {
        var servers = await own.LookAsync(cancellationToken).ConfigureAwait(false);
        var head = HeadOf(servers) ?? throw new RegionException($"No server in region '{own.Region.Name}' responds.", isChanged: true);
        await RunAsync(head.Link, lease, activity, cancellationToken).ConfigureAwait(false);
        return head.Link;
    }

    /// <summary>Performs the remaining steps of the promotion with the given main replica.</summary>
    public async Task RunAsync(NodeLink head, RegionLease lease, Activity? activity, CancellationToken cancellationToken)
    {
        await PromoteAsync(head, lease, activity, cancellationToken).ConfigureAwait(false);
        await FinishAsync(head, activity, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Performs the steps that must precede the first write.</summary>
    public async Task PromoteAsync(NodeLink head, RegionLease lease, Activity? activity, CancellationToken cancellationToken)
    {
        var began = Stopwatch.GetTimestamp();
        // REPLICAOF has no effect if the server is already a primary. This command cannot share a transaction with the permit, because a
        // replica rejects such a transaction. Until the permit is granted, the server only has the other region's permit, and rejects
        // writes.
        var answers = await head.PipelineAsync(cancellationToken, ["REPLICAOF", "NO", "ONE"], ["TIME"]).ConfigureAwait(false);
        regions.Did(PromotionPhase.Promoted, activity);
        if (await permits.GrantAsync(head, new RegionPermit(lease.Region, lease.Epoch), lease.ValidUntil, answers[1], cancellationToken)
            .ConfigureAwait(false)
            is { } newer)
        {
            throw new RegionException(
                $"{head.Name} already has the write permit '{newer}', which is newer than epoch {lease.Epoch}.", isChanged: true);
        }
        regions.Did(PromotionPhase.Permitted, activity);
        logger.LogInformation("{Head} accepts writes for region {Region}, epoch {Epoch}, {Elapsed:0} ms after the promotion command.",
            head.Name, lease.Region, lease.Epoch, Stopwatch.GetElapsedTime(began).TotalMilliseconds);
    }

    /// <summary>Performs the steps that can follow the first write.</summary>
    public async Task FinishAsync(NodeLink head, Activity? activity, CancellationToken cancellationToken)
    {
        // With these settings, the server can take part in later failovers within its region.
        await head.PipelineAsync(cancellationToken, [.. RegionServers.Credentials(own.Region),
            ["CONFIG", "SET", "replica-priority", 100]]).ConfigureAwait(false);
        // Configures the Sentinels first, because services need them to find the primary, and saving the configuration may wait for the
        // disk. If the configuration were not saved, a restarted primary would replicate from the other region again and lose its new
        // writes.
        var monitoring = MonitorAsync(head, cancellationToken);
        await RegionServers.KeepAsync(head, cancellationToken).ConfigureAwait(false);
        regions.Did(PromotionPhase.Kept, activity);
        await monitoring.ConfigureAwait(false);
        regions.Did(PromotionPhase.Monitored, activity);
        foreach (var server in own.Servers.Where(s => !ReferenceEquals(s, head)))
        {
            try
            {
                await RegionServers.FollowAsync(server, head.Node, own.Region, priority: true, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (IsAway(e, cancellationToken))
            {
                // When this server is available again, the Sentinels make it a replica, and an agent restores its priority.
                logger.LogWarning("{Server} does not replicate from {Head} yet: {Reason}", server.Name, head.Name, e.Message);
            }
        }
        regions.Did(PromotionPhase.Followed, activity);
    }

    /// <summary>Makes the region's Sentinels monitor the new primary. Skips Sentinels that already monitor the region.</summary>
    public async Task MonitorAsync(NodeLink head, CancellationToken cancellationToken)
    {
        var (host, port) = NodeAddress.HostAndPort(head.Node);
        var service = own.Region.Service;
        var quorum = (own.Sentinels.Count / 2) + 1;
        foreach (var sentinel in (await own.LookAtSentinelsAsync(cancellationToken)
            .ConfigureAwait(false)).Where(s => s is { IsReached: true, Primary: null }))
        {
            List<object[]> commands =
            [
                ["SENTINEL", "MONITOR", service, host, port, quorum],
                ["SENTINEL", "SET", service, "down-after-milliseconds", (long)options.DownAfter.TotalMilliseconds,
                    "failover-timeout", (long)options.FailoverTimeout.TotalMilliseconds, "parallel-syncs", 1],
            ];
            if (own.Region.Connection is { Password.Length: > 0 } connection)
            {
                commands.Add(["SENTINEL", "SET", service, "auth-pass", connection.Password]);
                if (!string.IsNullOrEmpty(connection.User))
                {
                    commands.Add(["SENTINEL", "SET", service, "auth-user", connection.User]);
                }
            }
            try
            {
                await sentinel.Link.PipelineAsync(cancellationToken, [.. commands]).ConfigureAwait(false);
            }
            catch (RedisServerException e) when (e.Message.Contains("Duplicate", StringComparison.Ordinal))
            {
                // Another process has already configured this Sentinel.
            }
            catch (Exception e) when (IsAway(e, cancellationToken))
            {
                logger.LogWarning("Sentinel {Sentinel} does not monitor {Head} yet: {Reason}", sentinel.Link.Name, head.Name, e.Message);
            }
        }
    }

    /// <summary>
    /// Returns the server to promote: the one that an interrupted promotion has chosen, or else the one with the most data.
    /// </summary>
    public ServerState? HeadOf(IReadOnlyList<ServerState> servers)
        => servers.OrderByDescending(s => s.Last?.Epoch ?? 0).ThenByDescending(s => s.IsPrimary).ThenByDescending(s => s.Info.Offset)
            .ThenByDescending(s => s.Primary is { } primary && !own.Region.HasServer(primary)).FirstOrDefault();

    public static bool IsAway(Exception e, CancellationToken cancellationToken)
        => !cancellationToken.IsCancellationRequested && (e is IOException or TimeoutException || e.IsRedisError());
}

/// <summary>The steps of a promotion, in order. If a process dies after a step, the next agent or operator continues from there.</summary>
internal enum PromotionPhase
{
    /// <summary>The region has acquired the lease, which also gives it an epoch.</summary>
    Leased,

    /// <summary>The witnesses have recorded the region as active. After this step, the promotion is always completed.</summary>
    Recorded,

    /// <summary>The main replica has become the primary of the region.</summary>
    Promoted,

    /// <summary>The new primary accepts writes.</summary>
    Permitted,

    /// <summary>The configuration is saved, so the new primary stays a primary after a restart.</summary>
    Kept,

    /// <summary>The region's Sentinels monitor the new primary.</summary>
    Monitored,

    /// <summary>The other servers replicate from the new primary and can be promoted.</summary>
    Followed,
}
