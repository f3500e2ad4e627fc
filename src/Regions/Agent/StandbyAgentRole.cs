using System.Diagnostics;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions;

/// <summary>
/// The agent's work in the standby region. Keeps the servers replicating from the active region, measures the lag, and
/// can take over if the active region is lost. <see cref="StandbyRules"/> makes the decisions.
/// </summary>
internal sealed class StandbyAgentRole(AgentContext agent, AgentRole? previous, RegionStandby standby, ReplicationLag lag)
    : AgentRole(agent, previous)
{
    private readonly StandbyRules _rules = new(agent.Options, agent.Other.Name);

    /// <summary>Checks both regions once, and repairs or promotes this one.</summary>
    /// <param name="record">The witnesses' record, which names the other region.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task ReconcileAsync(WitnessRecord record, CancellationToken cancellationToken)
    {
        var active = record.Last!.Value;
        var started = Agent.Clock.GetTimestamp();
        var measuredAt = Stopwatch.GetTimestamp();
        var found = await Agent.Other.FindPrimaryAsync(cancellationToken).ConfigureAwait(false);

        // A primary whose data has not been checked counts as unavailable.
        var primary = found?.IsPrimaryOf(record) == true ? found : null;
        if (primary is not null)
        {
            PrimarySeenAt = started;
        }

        var servers = await standby.ReconcileAsync(primary, active.Epoch, IsStillStandbyAsync, cancellationToken)
            .ConfigureAwait(false);
        Attention = standby.Attention;
        var head = Agent.Own.HeadOf(servers) ?? throw new RegionException("no server in the region responds");
        await RestoreSettingsAsync(head.Link, cancellationToken).ConfigureAwait(false);
        if (StandbyRules.IsFormerPrimary(head, active))
        {
            await AnnounceAsync(head.Link, active, cancellationToken).ConfigureAwait(false);
        }

        lag.Record(measuredAt, primary, head);
        var syncProblem = standby.FindSyncProblem(servers, record);
        Agent.Progress.Record(_rules.FindProblem(primary, head, record) ?? Attention ?? syncProblem);
        if (_rules.ShouldTakeOver(primary, record, TimeWithoutPrimary))
        {
            await TakeOverAsync(active.Region, syncProblem, cancellationToken).ConfigureAwait(false);
        }

        async Task<bool> IsStillStandbyAsync()
        {
            var (last, _) = await Agent.Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
            return last == active;
        }
    }

    /// <summary>
    /// Stores the name of the active region on a former primary, where the services of its region can read it. This server does not
    /// replicate yet, so it would not receive the name otherwise. A failback does not count this key as a lost write.
    /// </summary>
    private static async Task AnnounceAsync(NodeLink former, WritePermit active, CancellationToken cancellationToken)
    {
        var stored = await former.TryAsync(cancellationToken, ["GET", WritePermit.ActiveKey]).ConfigureAwait(false);
        if (stored is not null && stored[0] as string != active.ToString())
        {
            // The command fails harmlessly if the server has become a replica, or if a failback has stopped its writes.
            await former.TryAsync(cancellationToken, ["SET", WritePermit.ActiveKey, active]).ConfigureAwait(false);
        }
    }

    /// <summary>Promotes the standby. If it is not in sync, an operator must decide whether to accept the lost writes.</summary>
    private async Task TakeOverAsync(string lostRegion, string? syncProblem, CancellationToken cancellationToken)
    {
        if (syncProblem is not null)
        {
            Attention = $"The active region is lost, but this region is not in sync: {syncProblem}. "
                + "An operator must promote it.";
            throw new RegionException(Attention);
        }

        Agent.Logger.LogWarning(
            "Region {Active} is lost: its lease has expired, and it did not respond for {Elapsed:0.0} s.",
            lostRegion,
            TimeWithoutPrimary.TotalSeconds);
        var result = await Agent.Operator.PromoteAsync(Agent.Options.Name, acceptLoss: false, cancellationToken)
            .ConfigureAwait(false);
        Agent.Logger.LogWarning("Region {Region} is now active, epoch {Epoch}.", result.Region, result.Epoch);
    }
}
