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
/// The switch closes the primary's write permit before the transfer. No timer opens it again. To undo the switch, the
/// region needs a new epoch, and the witnesses then reject the transfer however late it arrives.
/// </para>
/// <para>
/// A server that the Sentinels promote in the meantime needs a new epoch too, so a failover and the transfer cannot both
/// take effect.
/// </para>
/// </remarks>
internal sealed class RegionSwitch(
    RegionServers from,
    RegionServers to,
    RegionOperator regions,
    RegionOptions options,
    RegionOperation operation,
    ILogger logger)
{
    private const string PingSetting = "repl-ping-replica-period";
    private const string NoPings = "3600";
    private const string DefaultPing = "10";
    private const long MaxLagBytes = 1 << 20;

    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(5);
    // During this time, leases can be released but not acquired. Most leases are held for a much shorter time.
    private static readonly TimeSpan s_releasePeriod = TimeSpan.FromMilliseconds(250);

    public async Task<RegionPromotionResult> RunAsync(WitnessRecord record, CancellationToken cancellationToken)
    {
        var started = Stopwatch.GetTimestamp();
        await WaitForFormerPermitAsync(cancellationToken).ConfigureAwait(false);
        var (primary, head) = await CheckAsync(record, cancellationToken).ConfigureAwait(false);
        var successor = new WritePermit(to.Name, primary.Epoch + 1);
        var ping = await primary.Link.ReadSettingAsync(PingSetting, cancellationToken).ConfigureAwait(false);
        if (ping == NoPings)
        {
            // This value is left over from an interrupted switch.
            ping = DefaultPing;
        }

        long pausedAt;
        RegionLease lease;
        try
        {
            await PrepareAsync(primary.Link, primary.Stamp.Permit, cancellationToken).ConfigureAwait(false);
            pausedAt = Stopwatch.GetTimestamp();
            var closed = await WritePermitIssuer.CloseAsync(primary, successor, options.MaxPause, cancellationToken)
                .ConfigureAwait(false);
            operation.Step("held");

            head = await CatchUpAsync(head.Link, closed, pausedAt, cancellationToken).ConfigureAwait(false);
            operation.Step("caught up");
            cancellationToken.ThrowIfCancellationRequested();
            lease = await regions.Witnesses.HandOverAsync(successor, closed).ConfigureAwait(false)
                ?? throw new RegionException("The witnesses did not transfer the lease.");
        }
        catch (Exception e)
        {
            if (!await TryUndoAsync(primary, ping).ConfigureAwait(false))
            {
                throw new RegionException(
                    $"The switch was interrupted, and the agents complete or undo it. {e.Message}", isChanged: true, e);
            }

            if (e is OperationCanceledException)
            {
                throw;
            }

            throw new RegionException($"The switch failed and was undone. {e.Message}", isChanged: false, e);
        }

        operation.Step("handed over");
        var resumedAt = await SwapRolesAsync(primary, head, lease, ping).ConfigureAwait(false);
        var paused = Stopwatch.GetElapsedTime(pausedAt, resumedAt);
        logger.LogInformation(
            "Region {To} has replaced {From} as the active region, epoch {Epoch}. Writes were paused for {Held:0} ms.",
            to.Name,
            from.Name,
            lease.Epoch,
            paused.TotalMilliseconds);
        var duration = Stopwatch.GetElapsedTime(started);
        return new RegionPromotionResult(to.Name, lease.Epoch, head.Link.Node, paused, duration);
    }

    /// <summary>Restores a server's settings after an interrupted switch, once the hand-over key has expired.</summary>
    /// <returns>
    /// true if there is nothing left to restore; false if the server does not respond, or if a switch may still be running.
    /// </returns>
    public static async Task<bool> TryRestoreSettingsAsync(NodeLink server, CancellationToken cancellationToken)
    {
        var replies = await server.TryAsync(
            cancellationToken,
            ["GET", WritePermit.HandOverKey],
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

    /// <summary>
    /// Waits until the permits of earlier epochs have expired, unless all servers but one are known to be replicas. A
    /// primary that a failover has replaced keeps its permit, and the switch closes only the current one.
    /// </summary>
    private async Task WaitForFormerPermitAsync(CancellationToken cancellationToken)
    {
        var servers = await from.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        if (servers.Count(s => !s.IsPrimary) < from.Servers.Count - 1)
        {
            await Task.Delay(options.LeaseTtl, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<(ServerState Primary, ServerState Head)> CheckAsync(
        WitnessRecord record,
        CancellationToken cancellationToken)
    {
        var primary = await from.FindPrimaryAsync(cancellationToken).ConfigureAwait(false);
        if (primary is null || !primary.IsPrimaryOf(record))
        {
            throw new RegionException(
                $"The primary of region '{from.Name}' cannot be reached or has no write permit, "
                + "but a planned switch needs it.");
        }

        // The other Sentinels start again with epoch 0, so the configuration of one that returns would win.
        var sentinels = await from.ReadSentinelsAsync(cancellationToken).ConfigureAwait(false);
        if (Array.Find(sentinels, s => !s.IsReached) is { } silent)
        {
            throw new RegionException(
                $"Sentinel {silent.Link.Name} does not respond. "
                + "Start it before the switch, because it could later bring back a former primary.");
        }

        var servers = await to.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var head = to.HeadOf(servers) ?? throw new RegionException($"No server in region '{to.Name}' responds.");
        if (!head.Info.IsLinked || head.Info.Id != primary.Info.Id)
        {
            throw new RegionException(
                $"Region '{to.Name}' is not in sync: {head.Link.Name} does not replicate from {primary.Link.Name}.");
        }

        var lag = primary.Info.Offset - head.Info.Offset;
        if (lag > MaxLagBytes)
        {
            throw new RegionException($"Region '{to.Name}' is {lag} bytes behind, more than {MaxLagBytes}.");
        }

        return (primary, head);
    }

    /// <summary>Stops the renewal of the permit, the failovers of the active region, and the grant of new leases.</summary>
    private async Task PrepareAsync(NodeLink primary, WritePermit active, CancellationToken cancellationToken)
    {
        var handOverTtl = (long)(options.MaxPause + options.LeaseTtl).TotalMilliseconds;
        await primary.PipelineAsync(
            cancellationToken,
            ["SET", WritePermit.HandOverKey, active, "PX", handOverTtl],
            // Pings would advance the replication offset while writes are paused.
            ["CONFIG", "SET", PingSetting, NoPings]).ConfigureAwait(false);
        operation.Step("announced");

        var standby = regions.StandbyOf(from.Name);
        await standby.StopMonitoringAsync(cancellationToken).ConfigureAwait(false);
        await standby.RequireIdleSentinelsAsync(cancellationToken).ConfigureAwait(false);
        operation.Step("forgotten");

        // A lease cannot be released while writes are paused, and would block the other region until it expires. The delay starts when
        // the command is sent, because the pause takes just as long to reach a distant server.
        var releasePeriod = Task.Delay(s_releasePeriod, cancellationToken);
        var releaseTtl = (long)(s_releasePeriod + options.MaxPause).TotalMilliseconds;
        await primary.ExecuteAsync(cancellationToken, "SET", WritePermit.LastReleasesKey, active, "PX", releaseTtl)
            .ConfigureAwait(false);
        await releasePeriod.ConfigureAwait(false);
    }

    private async Task<ServerState> CatchUpAsync(
        NodeLink head,
        RegionStamp closed,
        long pausedAt,
        CancellationToken cancellationToken)
    {
        while (true)
        {
            var state = await RegionServers.ReadServerAsync(head, cancellationToken).ConfigureAwait(false);
            if (state?.Stamp == closed && state.Time >= closed.Time)
            {
                return state;
            }

            // The remaining steps need the other half of the time.
            var paused = Stopwatch.GetElapsedTime(pausedAt);
            if (paused > options.MaxPause / 2)
            {
                throw new RegionException(state?.Stamp == closed
                    ? $"The clock of {head.Name} is behind that of the primary, so fencing tokens could go back."
                    : $"{head.Name} did not catch up within {paused.TotalMilliseconds:0} ms.");
            }

            await Task.Delay(s_pollInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Promotes the standby and demotes the old primary. This cannot be cancelled. If a step fails, the agents complete the switch.
    /// </summary>
    /// <returns>The time at which the pause ended.</returns>
    private async Task<long> SwapRolesAsync(ServerState primary, ServerState head, RegionLease lease, string ping)
    {
        var promotion = regions.Promotion(to.Name);
        try
        {
            await promotion.PromoteAsync(head, lease, operation, CancellationToken.None).ConfigureAwait(false);
            var demoting = DemoteAsync(primary, head.Link, ping);
            await promotion.FinishAsync(head.Link, lease, operation, CancellationToken.None).ConfigureAwait(false);
            var resumedAt = await demoting.ConfigureAwait(false);
            operation.Step("demoted");
            return resumedAt;
        }
        catch (Exception e) when (e is RegionException || e.IsNodeFailure(CancellationToken.None))
        {
            throw new RegionException(
                $"The switch to region '{to.Name}' is not complete, but its agent continues it. {e.Message}",
                isChanged: true,
                e);
        }
    }

    /// <summary>Returns true if the active region has a new epoch, so that the switch can no longer take effect.</summary>
    private async Task<bool> TryUndoAsync(ServerState primary, string ping)
    {
        var none = CancellationToken.None;
        RegionLease? lease = null;
        try
        {
            var current = await RegionServers.ReadServerAsync(primary.Link, none).ConfigureAwait(false);
            var record = await regions.Witnesses.ReadAsync(none).ConfigureAwait(false);
            current = current?.RunId == primary.RunId ? current : null;
            if (operation.IsHeld && record.Last == primary.Last)
            {
                // The agent may record the primary's stamp at any moment. Ignore that update.
                var known = record with { Stamp = current?.Stamp ?? record.Stamp };
                lease = await regions.Witnesses.AcquireAsync(from.Name, known, known.Stamp, none).ConfigureAwait(false);
            }

            // If the primary has failed or restarted, the agent chooses and checks the next one.
            if (lease is not null && current is not null)
            {
                await regions.Permits.GrantAsync(current, lease, none).ConfigureAwait(false);
                await primary.Link.PipelineAsync(
                    none,
                    ["DEL", WritePermit.HandOverKey, WritePermit.LastReleasesKey],
                    ["CONFIG", "SET", PingSetting, ping]).ConfigureAwait(false);
                await regions.Promotion(from.Name).MonitorAsync(primary.Link, none).ConfigureAwait(false);
            }
        }
        catch (Exception e) when (e is RegionException || e.IsNodeFailure(none))
        {
            logger.LogWarning("Could not open {Primary} for writes again: {Reason}", primary.Link.Name, e.Message);
        }

        return lease is not null;
    }

    /// <summary>Makes the old primary a replica of the new one. Returns the time at which the pause ended.</summary>
    private async Task<long> DemoteAsync(ServerState former, NodeLink head, string ping)
    {
        try
        {
            var follow = regions.StandbyOf(from.Name).FollowActive(head);
            object[][] commands = [["CONFIG", "SET", PingSetting, ping], .. follow];
            await RegionServers.ReconfigureAsync(former, former.Epoch, commands, CancellationToken.None)
                .ConfigureAwait(false);
        }
        catch (Exception e) when (e is RegionException || e.IsNodeFailure(CancellationToken.None))
        {
            logger.LogWarning("The switch did not demote {Former}: {Reason}", former.Link.Name, e.Message);
        }

        return Stopwatch.GetTimestamp();
    }
}
