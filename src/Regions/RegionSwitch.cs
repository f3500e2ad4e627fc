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
internal sealed class RegionSwitch(RegionServers from, RegionServers to, RegionOperator regions, RegionOptions options, ILogger logger)
{
    private const string NoPings = "3600";
    private const string DefaultPing = "10";
    private const long MaxLagBytes = 1 << 20;

    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(5);
    // During this time, leases can be released but not acquired. Most leases are held for a much shorter time.
    private static readonly TimeSpan s_lastReleases = TimeSpan.FromMilliseconds(250);

    public async Task<RegionPromotionResult> RunAsync(RegionPermit active, Activity? activity, CancellationToken cancellationToken)
    {
        var began = Stopwatch.GetTimestamp();
        var (primary, head) = await CheckAsync(active, cancellationToken).ConfigureAwait(false);
        var ping = PingOf(await primary.Link.ExecuteAsync(cancellationToken, "CONFIG", "GET", "repl-ping-replica-period")
            .ConfigureAwait(false));
        var held = 0L;
        try
        {
            var mark = (long)(options.MaxPause + options.LeaseTtl).TotalMilliseconds;
            await primary.Link.PipelineAsync(cancellationToken,
                ["SET", RegionPermit.HandOverKey, active, "PX", mark],
                // Pings would advance the replication offset while writes are paused.
                ["CONFIG", "SET", "repl-ping-replica-period", NoPings]).ConfigureAwait(false);
            regions.Did("announced", activity);
            await regions.StandbyOf(from.Region.Name).ForgetAsync(cancellationToken).ConfigureAwait(false);
            await RequireForgottenAsync(cancellationToken).ConfigureAwait(false);
            regions.Did("forgotten", activity);
            // A lease cannot be released while writes are paused, and would block the other region until it expires. The delay starts when
            // the command is sent, because the pause takes just as long to reach a distant server.
            var released = Task.Delay(s_lastReleases, cancellationToken);
            await primary.Link.ExecuteAsync(cancellationToken, "SET", RegionPermit.LastReleasesKey, active, "PX",
                (long)(s_lastReleases + options.MaxPause).TotalMilliseconds).ConfigureAwait(false);
            await released.ConfigureAwait(false);

            held = Stopwatch.GetTimestamp();
            var answers = await primary.Link.PipelineAsync(cancellationToken,
                ["CLIENT", "PAUSE", (long)options.MaxPause.TotalMilliseconds, "WRITE"], ["INFO", "replication"]).ConfigureAwait(false);
            regions.Did("held", activity);
            await CatchUpAsync(head, ReplicationInfo.Parse((string)answers[1]!).Offset, held, cancellationToken).ConfigureAwait(false);
            regions.Did("caught up", activity);
            cancellationToken.ThrowIfCancellationRequested();
        }
        catch (Exception e)
        {
            await UndoAsync(primary.Link, ping).ConfigureAwait(false);
            throw e is RegionException or OperationCanceledException ? e
                : new RegionException($"The switch failed and was undone: {e.Message}", isChanged: false, e);
        }
        var lease = await HandOverAsync(active, primary.Link, ping).ConfigureAwait(false);
        regions.Did("handed over", activity);

        // From here on, the switch can no longer be cancelled. If a step fails, the agents complete it.
        var promotion = regions.Promotion(to.Region.Name);
        try
        {
            await promotion.PromoteAsync(head.Link, lease, activity, CancellationToken.None).ConfigureAwait(false);
            var demoting = DemoteAsync(primary.Link, head.Link, ping);
            await promotion.FinishAsync(head.Link, activity, CancellationToken.None).ConfigureAwait(false);
            var elapsed = Stopwatch.GetElapsedTime(held, await demoting.ConfigureAwait(false));
            regions.Did("demoted", activity);
            logger.LogInformation("Region {To} has replaced {From} as the active region, epoch {Epoch}. Writes were paused for {Held:0} ms.",
                to.Region.Name, from.Region.Name, lease.Epoch, elapsed.TotalMilliseconds);
            return new RegionPromotionResult(to.Region.Name, lease.Epoch, head.Link.Node, elapsed, Stopwatch.GetElapsedTime(began));
        }
        catch (Exception e) when (RegionPromotion.IsAway(e, CancellationToken.None))
        {
            throw new RegionException($"The switch to region '{to.Region.Name}' is not complete, but its agent continues it: {e.Message}",
                isChanged: true, e);
        }
    }

    /// <summary>Restores a server's settings after an interrupted switch, once the hand-over key has expired.</summary>
    /// <returns>
    /// true if there is nothing left to restore; false if the server does not respond, or if a switch may still be running.
    /// </returns>
    public static async Task<bool> TidyAsync(NodeLink server, CancellationToken cancellationToken)
    {
        var found = await server.TryAsync(cancellationToken, ["GET", RegionPermit.HandOverKey], ["CONFIG", "GET", "repl-ping-replica-period"])
            .ConfigureAwait(false);
        if (found is not [null, object?[] and [_, string ping]])
        {
            return false;
        }
        return ping != NoPings
            || await server.TryAsync(cancellationToken, ["CONFIG", "SET", "repl-ping-replica-period", DefaultPing])
                .ConfigureAwait(false) is not null;
    }

    private static string PingOf(object? setting)
        // The value NoPings is left over from an interrupted switch.
        => setting is object?[] and [_, string period] && period != NoPings ? period : DefaultPing;

    private async Task<(ServerState Primary, ServerState Head)> CheckAsync(RegionPermit active, CancellationToken cancellationToken)
    {
        var primary = await from.FindPrimaryAsync(cancellationToken).ConfigureAwait(false)
            ?? throw new RegionException($"The primary of region '{from.Region.Name}' cannot be reached, but a planned switch needs it.");
        var servers = await to.LookAsync(cancellationToken).ConfigureAwait(false);
        var head = regions.StandbyOf(to.Region.Name).HeadOf(servers)
            ?? throw new RegionException($"No server in region '{to.Region.Name}' responds.");
        if (!regions.IsInSync(head, to.Region.Name, active) || head.Info.Id != primary.Info.Id)
        {
            throw new RegionException($"Region '{to.Region.Name}' is not in sync: {head.Link.Name} does not replicate from {primary.Link.Name}.");
        }
        var lag = primary.Info.Offset - head.Info.Offset;
        return lag <= MaxLagBytes ? (primary, head)
            : throw new RegionException($"Region '{to.Region.Name}' is {lag} bytes behind, more than {MaxLagBytes}.");
    }

    private async Task RequireForgottenAsync(CancellationToken cancellationToken)
    {
        var sentinels = await from.LookAtSentinelsAsync(cancellationToken).ConfigureAwait(false);
        if (sentinels.Count(s => s is { IsReached: true, Primary: null }) <= sentinels.Length / 2)
        {
            throw new RegionException(
                $"Too few Sentinels of region '{from.Region.Name}' respond. The others could start a failover during the switch.");
        }
    }

    private async Task CatchUpAsync(ServerState head, long offset, long held, CancellationToken cancellationToken)
    {
        while (true)
        {
            var state = await RegionServers.LookAsync(head.Link, cancellationToken).ConfigureAwait(false);
            if (state is { IsPrimary: false } && state.Info.Offset >= offset)
            {
                return;
            }
            // The remaining steps need the other half of the time.
            if (Stopwatch.GetElapsedTime(held) > options.MaxPause / 2)
            {
                throw new RegionException(
                    $"The switch was undone after {Stopwatch.GetElapsedTime(held).TotalMilliseconds:0} ms, because {head.Link.Name} did not catch up.");
            }
            await Task.Delay(s_look, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<RegionLease> HandOverAsync(RegionPermit active, NodeLink primary, object ping)
    {
        Exception? why = null;
        RegionLease? back = null;
        try
        {
            if (await regions.Witnesses.HandOverAsync(from.Region.Name, to.Region.Name, active.Epoch, CancellationToken.None)
                .ConfigureAwait(false) is { } lease)
            {
                return lease;
            }
            // The witnesses may have transferred the lease although their replies were lost.
            var (last, holder) = await regions.Witnesses.ReadAsync(CancellationToken.None).ConfigureAwait(false);
            if (holder == to.Region.Name && last is { } next && next.Region == holder
                && await regions.Witnesses.RenewAsync(holder, next.Epoch, CancellationToken.None).ConfigureAwait(false) is { } renewed)
            {
                return renewed;
            }
            // Takes the lease back from the witnesses that have transferred it. This requires a higher epoch.
            back = await regions.Witnesses.AcquireAsync(from.Region.Name, Math.Max(active.Epoch, last?.Epoch ?? 0), CancellationToken.None)
                .ConfigureAwait(false);
            if (back is not null)
            {
                await regions.Witnesses.WriteAsync(new RegionPermit(back.Region, back.Epoch), CancellationToken.None).ConfigureAwait(false);
            }
        }
        catch (Exception e) when (e is RegionException || RegionPromotion.IsAway(e, CancellationToken.None))
        {
            (why, back) = (e, null);
        }
        if (back is null)
        {
            // Writes stay paused, because the primary must not accept any until its permit has expired.
            throw new RegionException(
                "The witnesses did not confirm which region has the lease. The agents complete or undo the switch.", isChanged: true,
                why);
        }
        await UndoAsync(primary, ping).ConfigureAwait(false);
        throw new RegionException("The switch was undone, because the witnesses did not transfer the lease.");
    }

    private async Task UndoAsync(NodeLink primary, object ping)
    {
        try
        {
            await primary.PipelineAsync(CancellationToken.None, ["CLIENT", "UNPAUSE"], ["DEL", RegionPermit.HandOverKey, RegionPermit.LastReleasesKey],
                ["CONFIG", "SET", "repl-ping-replica-period", ping]).ConfigureAwait(false);
        }
        catch (Exception e) when (RegionPromotion.IsAway(e, CancellationToken.None))
        {
            // Does not make the Sentinels monitor this primary, because it may be down. The Sentinels would then not know its replicas, and
            // could never start a failover. If the primary responds again, the agent makes them monitor it. Otherwise, the agent promotes
            // another server.
            logger.LogWarning(
                "Could not end the pause on {Primary}. It accepts writes again when the pause expires: {Reason}", primary.Name, e.Message);
            return;
        }
        await regions.Promotion(from.Region.Name).MonitorAsync(primary, CancellationToken.None).ConfigureAwait(false);
    }

    /// <summary>Makes the old primary a replica of the new one. Returns the time at which the pause ended.</summary>
    private async Task<long> DemoteAsync(NodeLink former, NodeLink head, object ping)
    {
        try
        {
            var (host, port) = NodeAddress.HostAndPort(to.AddressForOther(head));
            await former.PipelineAsync(CancellationToken.None, [.. RegionServers.Credentials(to.Region),
                ["CONFIG", "SET", "replica-priority", 0], ["CONFIG", "SET", "repl-ping-replica-period", ping],
                ["REPLICAOF", host, port], ["CLIENT", "UNPAUSE"]]).ConfigureAwait(false);
            var resumed = Stopwatch.GetTimestamp();
            await RegionServers.KeepAsync(former, CancellationToken.None).ConfigureAwait(false);
            foreach (var server in from.Servers.Where(s => !ReferenceEquals(s, former)))
            {
                await RegionServers.FollowAsync(server, former.Node, from.Region, priority: false, CancellationToken.None)
                    .ConfigureAwait(false);
            }
            return resumed;
        }
        catch (Exception e) when (RegionPromotion.IsAway(e, CancellationToken.None))
        {
            logger.LogWarning(
                "{Former} does not replicate from {Head} yet. Its agent will try again: {Reason}", former.Name, head.Name, e.Message);
            return Stopwatch.GetTimestamp();
        }
    }
}
