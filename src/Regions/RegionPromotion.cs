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
    RegionOperator regions,
    RegionOptions options,
    PermitWriter permits,
    ILogger logger)
{
    /// <summary>Performs the remaining steps of an interrupted promotion.</summary>
    /// <exception cref="RegionException">No server in the region responds.</exception>
    public async Task RunAsync(RegionLease lease, CancellationToken cancellationToken)
    {
        var head = await ChooseServerAsync(cancellationToken).ConfigureAwait(false)
            ?? throw new RegionException($"No server in region '{own.Name}' responds.", isChanged: true);
        await RunAsync(head.Link, lease, activity: null, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Performs the remaining steps of the promotion with the given main replica.</summary>
    public async Task RunAsync(
        NodeLink head,
        RegionLease lease,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        await PromoteAsync(head, lease, activity, cancellationToken).ConfigureAwait(false);
        await FinishAsync(head, activity, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Performs the steps that must precede the first write.</summary>
    public async Task PromoteAsync(
        NodeLink head,
        RegionLease lease,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var started = Stopwatch.GetTimestamp();
        // REPLICAOF has no effect if the server is already a primary. This command cannot share a transaction with the permit, because a
        // replica rejects such a transaction. Until the permit is granted, the server only has the other region's permit, and rejects
        // writes.
        var replies = await head.PipelineAsync(cancellationToken, ["REPLICAOF", "NO", "ONE"], ["TIME"])
            .ConfigureAwait(false);
        regions.RecordStep(PromotionStep.Promoted, activity);

        var newer = await permits.GrantAsync(head, lease.Permit, lease.ValidUntil, replies[1], cancellationToken)
            .ConfigureAwait(false);
        if (newer is not null)
        {
            throw new RegionException(
                $"{head.Name} already has the write permit '{newer}', which is newer than epoch {lease.Epoch}.",
                isChanged: true);
        }

        regions.RecordStep(PromotionStep.Permitted, activity);
        logger.LogInformation(
            "{Head} accepts writes for region {Region}, epoch {Epoch}, {Elapsed:0} ms after the promotion command.",
            head.Name,
            lease.Region,
            lease.Epoch,
            Stopwatch.GetElapsedTime(started).TotalMilliseconds);
    }

    /// <summary>Performs the steps that can follow the first write.</summary>
    public async Task FinishAsync(NodeLink head, Activity? activity, CancellationToken cancellationToken)
    {
        // With these settings, the server can take part in later failovers within its region.
        await head.PipelineAsync(cancellationToken, RegionServers.ReplicaSettings(own.Region, isPromotable: true))
            .ConfigureAwait(false);

        // Configures the Sentinels first, because services need them to find the primary, and saving the configuration may wait for the
        // disk. If the configuration were not saved, a restarted primary would replicate from the other region again and lose its new
        // writes.
        var monitoring = MonitorAsync(head, cancellationToken);
        await RegionServers.SaveConfigurationAsync(head, cancellationToken).ConfigureAwait(false);
        regions.RecordStep(PromotionStep.Kept, activity);
        await monitoring.ConfigureAwait(false);
        regions.RecordStep(PromotionStep.Monitored, activity);
        foreach (var server in own.Servers.Except([head]))
        {
            try
            {
                await own.FollowAsync(server, head, isPromotable: true, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (e.IsNodeFailure(cancellationToken))
            {
                // When this server is available again, the Sentinels make it a replica, and an agent restores its priority.
                logger.LogWarning(
                    "{Server} does not replicate from {Head} yet: {Reason}",
                    server.Name,
                    head.Name,
                    e.Message);
            }
        }

        regions.RecordStep(PromotionStep.Followed, activity);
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
                // Another process has already configured this Sentinel.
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

    /// <summary>
    /// Returns the server to promote: the one that an interrupted promotion has chosen, or else the one with the most data.
    /// </summary>
    public async Task<ServerState?> ChooseServerAsync(CancellationToken cancellationToken)
    {
        var servers = await own.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        return servers
            .OrderByDescending(s => s.Epoch)
            .ThenByDescending(s => s.IsPrimary)
            .ThenByDescending(s => s.Info.Offset)
            .ThenByDescending(own.ReplicatesFromOtherRegion)
            .FirstOrDefault();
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

/// <summary>The steps of a promotion, in order. If a process dies after a step, the next agent or operator continues from there.</summary>
internal static class PromotionStep
{
    /// <summary>The region has acquired the lease, which also gives it an epoch.</summary>
    public const string Leased = "leased";

    /// <summary>The witnesses have recorded the region as active. After this step, the promotion is always completed.</summary>
    public const string Recorded = "recorded";

    /// <summary>The main replica has become the primary of the region.</summary>
    public const string Promoted = "promoted";

    /// <summary>The new primary accepts writes.</summary>
    public const string Permitted = "permitted";

    /// <summary>The configuration is saved, so the new primary stays a primary after a restart.</summary>
    public const string Kept = "kept";

    /// <summary>The region's Sentinels monitor the new primary.</summary>
    public const string Monitored = "monitored";

    /// <summary>The other servers replicate from the new primary and can be promoted.</summary>
    public const string Followed = "followed";
}
