using System.Diagnostics;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions;

/// <summary>
/// Performs a planned switch, which makes the standby the active region without losing writes. The primary pauses writes until the standby
/// has all its data. Then the witnesses transfer the lease to the standby.
/// </summary>
/// <remarks>
/// <para>
/// After the transfer, the old primary must not accept writes, although its write permit may still be valid. The old primary therefore
/// keeps writes paused until the permit has expired, or until it has become a replica of the new primary. Before the switch,
/// <see cref="RegionPermit.HandOverKey"/> prevents the agent from renewing the permit.
/// </para>
/// <para>
/// The Sentinels stop monitoring the old primary before the switch. Otherwise, a failover could promote another server, which would accept
/// writes.
/// </para>
/// </remarks>
internal sealed class RegionSwitch(
    RegionServers from,
    RegionServers to,
    RegionOperator regions,
    RegionOptions options,
    ILogger logger)
{
    private const string PingSetting = "repl-ping-replica-period";
    private const string NoPings = "3600";
    private const string DefaultPing = "10";
    private const long MaxLagBytes = 1 << 20;

    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(5);
    // During this time, leases can be released but not acquired. Most leases are held for a much shorter time.
    private static readonly TimeSpan s_releasePeriod = TimeSpan.FromMilliseconds(250);

    public async Task<RegionPromotionResult> RunAsync(
        RegionPermit active,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var started = Stopwatch.GetTimestamp();
        var (primary, head) = await CheckAsync(active, cancellationToken).ConfigureAwait(false);
        var ping = await primary.ReadSettingAsync(PingSetting, cancellationToken).ConfigureAwait(false);
        if (ping == NoPings)
        {
            // This value is left over from an interrupted switch.
            ping = DefaultPing;
        }

        long pausedAt;
        try
        {
            await PrepareAsync(primary, active, activity, cancellationToken).ConfigureAwait(false);
            pausedAt = Stopwatch.GetTimestamp();
            var offset = await PauseWritesAsync(primary, cancellationToken).ConfigureAwait(false);
            regions.RecordStep("held", activity);

            await CatchUpAsync(head, offset, pausedAt, cancellationToken).ConfigureAwait(false);
            regions.RecordStep("caught up", activity);
            cancellationToken.ThrowIfCancellationRequested();
        }
        catch (Exception e)
        {
            await UndoAsync(primary, ping).ConfigureAwait(false);
            if (e is RegionException or OperationCanceledException)
            {
                throw;
            }

            throw new RegionException($"The switch failed and was undone: {e.Message}", isChanged: false, e);
        }

        var lease = await HandOverAsync(active, primary, ping).ConfigureAwait(false);
        regions.RecordStep("handed over", activity);

        var resumedAt = await SwapRolesAsync(primary, head, lease, ping, activity).ConfigureAwait(false);
        var paused = Stopwatch.GetElapsedTime(pausedAt, resumedAt);
        logger.LogInformation(
            "Region {To} has replaced {From} as the active region, epoch {Epoch}. Writes were paused for {Held:0} ms.",
            to.Name,
            from.Name,
            lease.Epoch,
            paused.TotalMilliseconds);
        return new RegionPromotionResult(to.Name, lease.Epoch, head.Node, paused, Stopwatch.GetElapsedTime(started));
    }

    /// <summary>Restores a server's settings after an interrupted switch, once the hand-over key has expired.</summary>
    /// <returns>
    /// true if there is nothing left to restore; false if the server does not respond, or if a switch may still be running.
    /// </returns>
    public static async Task<bool> TryRestoreSettingsAsync(NodeLink server, CancellationToken cancellationToken)
    {
        var replies = await server.TryAsync(
            cancellationToken,
            ["GET", RegionPermit.HandOverKey],
            ["CONFIG", "GET", PingSetting]).ConfigureAwait(false);
        if (replies is not [null, object?[] and [_, string ping]])
        {
            return false;
        }

        if (ping != NoPings)
        {
            return true;
        }

        var restored = await server.TryAsync(cancellationToken, ["CONFIG", "SET", PingSetting, DefaultPing])
            .ConfigureAwait(false);
        return restored is not null;
    }

    private async Task<(NodeLink Primary, NodeLink Head)> CheckAsync(
        RegionPermit active,
        CancellationToken cancellationToken)
    {
        var primary = await from.FindPrimaryAsync(cancellationToken).ConfigureAwait(false)
            ?? throw new RegionException(
                $"The primary of region '{from.Name}' cannot be reached, but a planned switch needs it.");
        var servers = await to.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var head = regions.StandbyOf(to.Name).HeadOf(servers)
            ?? throw new RegionException($"No server in region '{to.Name}' responds.");
        if (!to.IsInSync(head, active) || head.Info.Id != primary.Info.Id)
        {
            throw new RegionException(
                $"Region '{to.Name}' is not in sync: {head.Link.Name} does not replicate from {primary.Link.Name}.");
        }

        var lag = primary.Info.Offset - head.Info.Offset;
        if (lag > MaxLagBytes)
        {
            throw new RegionException($"Region '{to.Name}' is {lag} bytes behind, more than {MaxLagBytes}.");
        }

        return (primary.Link, head.Link);
    }

    /// <summary>Stops the renewal of the permit, the failovers of the active region, and the grant of new leases.</summary>
    private async Task PrepareAsync(
        NodeLink primary,
        RegionPermit active,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var handOverTtl = (long)(options.MaxPause + options.LeaseTtl).TotalMilliseconds;
        await primary.PipelineAsync(
            cancellationToken,
            ["SET", RegionPermit.HandOverKey, active, "PX", handOverTtl],
            // Pings would advance the replication offset while writes are paused.
            ["CONFIG", "SET", PingSetting, NoPings]).ConfigureAwait(false);
        regions.RecordStep("announced", activity);

        await regions.StandbyOf(from.Name).StopMonitoringAsync(cancellationToken).ConfigureAwait(false);
        var sentinels = await from.ReadSentinelsAsync(cancellationToken).ConfigureAwait(false);
        if (sentinels.Count(s => s.IsIdle) <= sentinels.Length / 2)
        {
            throw new RegionException(
                $"Too few Sentinels of region '{from.Name}' respond. "
                + "The others could start a failover during the switch.");
        }

        regions.RecordStep("forgotten", activity);

        // A lease cannot be released while writes are paused, and would block the other region until it expires. The delay starts when
        // the command is sent, because the pause takes just as long to reach a distant server.
        var releasePeriod = Task.Delay(s_releasePeriod, cancellationToken);
        var releaseTtl = (long)(s_releasePeriod + options.MaxPause).TotalMilliseconds;
        await primary.ExecuteAsync(cancellationToken, "SET", RegionPermit.LastReleasesKey, active, "PX", releaseTtl)
            .ConfigureAwait(false);
        await releasePeriod.ConfigureAwait(false);
    }

    /// <summary>Pauses writes, and returns the primary's last replication offset.</summary>
    private async Task<long> PauseWritesAsync(NodeLink primary, CancellationToken cancellationToken)
    {
        var replies = await primary.PipelineAsync(
            cancellationToken,
            ["CLIENT", "PAUSE", (long)options.MaxPause.TotalMilliseconds, "WRITE"],
            ["INFO", "replication"]).ConfigureAwait(false);
        return ReplicationInfo.Parse((string)replies[1]!).Offset;
    }

    private async Task CatchUpAsync(NodeLink head, long offset, long pausedAt, CancellationToken cancellationToken)
    {
        while (true)
        {
            var state = await RegionServers.ReadServerAsync(head, cancellationToken).ConfigureAwait(false);
            if (state is { IsPrimary: false } && state.Info.Offset >= offset)
            {
                return;
            }

            // The remaining steps need the other half of the time.
            var paused = Stopwatch.GetElapsedTime(pausedAt);
            if (paused > options.MaxPause / 2)
            {
                throw new RegionException(
                    $"The switch was undone after {paused.TotalMilliseconds:0} ms, "
                    + $"because {head.Name} did not catch up.");
            }

            await Task.Delay(s_pollInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<RegionLease> HandOverAsync(RegionPermit active, NodeLink primary, string ping)
    {
        RegionLease? lease = null;
        Exception? failure = null;
        try
        {
            lease = await TransferLeaseAsync(active).ConfigureAwait(false);
        }
        catch (Exception e) when (e is RegionException || e.IsNodeFailure(CancellationToken.None))
        {
            failure = e;
        }

        if (lease is null)
        {
            // Writes stay paused, because the primary must not accept any until its permit has expired.
            throw new RegionException(
                "The witnesses did not confirm which region has the lease. The agents complete or undo the switch.",
                isChanged: true,
                failure);
        }

        if (lease.Region == from.Name)
        {
            await UndoAsync(primary, ping).ConfigureAwait(false);
            throw new RegionException("The switch was undone, because the witnesses did not transfer the lease.");
        }

        return lease;
    }

    /// <summary>
    /// Returns the standby's lease, or a new lease of the active region if the transfer has failed. Returns null if the witnesses
    /// confirm neither.
    /// </summary>
    private async Task<RegionLease?> TransferLeaseAsync(RegionPermit active)
    {
        var witnesses = regions.Witnesses;
        var none = CancellationToken.None;
        if (await witnesses.HandOverAsync(from.Name, to.Name, active.Epoch, none).ConfigureAwait(false) is { } lease)
        {
            return lease;
        }

        // The witnesses may have transferred the lease although their replies were lost.
        var (last, holder) = await witnesses.ReadAsync(none).ConfigureAwait(false);
        var lastEpoch = last?.Epoch ?? 0;
        if (holder == to.Name
            && last?.Region == holder
            && await witnesses.RenewAsync(holder, lastEpoch, none).ConfigureAwait(false) is { } renewed)
        {
            return renewed;
        }

        // Takes the lease back from the witnesses that have transferred it. This requires a higher epoch.
        var reacquired = await witnesses.AcquireAsync(from.Name, Math.Max(active.Epoch, lastEpoch), none)
            .ConfigureAwait(false);
        if (reacquired is not null)
        {
            await witnesses.WriteAsync(reacquired.Permit, none).ConfigureAwait(false);
        }

        return reacquired;
    }

    /// <summary>
    /// Promotes the standby and demotes the old primary. This cannot be cancelled. If a step fails, the agents complete the switch.
    /// </summary>
    /// <returns>The time at which the pause ended.</returns>
    private async Task<long> SwapRolesAsync(
        NodeLink primary,
        NodeLink head,
        RegionLease lease,
        string ping,
        Activity? activity)
    {
        var promotion = regions.Promotion(to.Name);
        try
        {
            await promotion.PromoteAsync(head, lease, activity, CancellationToken.None).ConfigureAwait(false);
            var demoting = DemoteAsync(primary, head, ping);
            await promotion.FinishAsync(head, activity, CancellationToken.None).ConfigureAwait(false);
            var resumedAt = await demoting.ConfigureAwait(false);
            regions.RecordStep("demoted", activity);
            return resumedAt;
        }
        catch (Exception e) when (e.IsNodeFailure(CancellationToken.None))
        {
            throw new RegionException(
                $"The switch to region '{to.Name}' is not complete, but its agent continues it: {e.Message}",
                isChanged: true,
                e);
        }
    }

    private async Task UndoAsync(NodeLink primary, string ping)
    {
        try
        {
            await primary.PipelineAsync(
                CancellationToken.None,
                ["CLIENT", "UNPAUSE"],
                ["DEL", RegionPermit.HandOverKey, RegionPermit.LastReleasesKey],
                ["CONFIG", "SET", PingSetting, ping]).ConfigureAwait(false);
        }
        catch (Exception e) when (e.IsNodeFailure(CancellationToken.None))
        {
            // Does not make the Sentinels monitor this primary, because it may be down. The Sentinels would then not know its replicas, and
            // could never start a failover. If the primary responds again, the agent makes them monitor it. Otherwise, the agent promotes
            // another server.
            logger.LogWarning(
                "Could not end the pause on {Primary}. It accepts writes again when the pause expires: {Reason}",
                primary.Name,
                e.Message);
            return;
        }

        await regions.Promotion(from.Name).MonitorAsync(primary, CancellationToken.None).ConfigureAwait(false);
    }

    /// <summary>Makes the old primary a replica of the new one. Returns the time at which the pause ended.</summary>
    private async Task<long> DemoteAsync(NodeLink former, NodeLink head, string ping)
    {
        try
        {
            object[][] commands =
            [
                .. RegionServers.ReplicaSettings(to.Region, isPromotable: false),
                ["CONFIG", "SET", PingSetting, ping],
                RegionServers.ReplicaOf(to.AddressForOther(head)),
                ["CLIENT", "UNPAUSE"],
            ];
            await former.PipelineAsync(CancellationToken.None, commands).ConfigureAwait(false);
            var resumedAt = Stopwatch.GetTimestamp();

            await RegionServers.SaveConfigurationAsync(former, CancellationToken.None).ConfigureAwait(false);
            foreach (var server in from.Servers.Except([former]))
            {
                await from.FollowAsync(server, former, isPromotable: false, CancellationToken.None)
                    .ConfigureAwait(false);
            }

            return resumedAt;
        }
        catch (Exception e) when (e.IsNodeFailure(CancellationToken.None))
        {
            logger.LogWarning(
                "{Former} does not replicate from {Head} yet. Its agent will try again: {Reason}",
                former.Name,
                head.Name,
                e.Message);
            return Stopwatch.GetTimestamp();
        }
    }
}
