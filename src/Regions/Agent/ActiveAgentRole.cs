using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions;

/// <summary>
/// The agent's work in the active region. Renews the lease with the witnesses, and grants the write permit to the
/// current primary, even after a failover. <see cref="ActiveRules"/> makes the decisions.
/// </summary>
internal sealed class ActiveAgentRole(AgentContext agent, AgentRole? previous) : AgentRole(agent, previous)
{
    private readonly ActiveRules _rules = new(agent.Options);
    private readonly RegionPromotion _promotion = agent.Operator.Promotion(agent.Options.Name);
    private RegionLease? _lease;

    // The epoch whose switch or promotion is unfinished, and the time at which the agent noticed this.
    private (long Epoch, long Since)? _unfinished;

    public bool HoldsLease => _lease is { } lease && Agent.Clock.GetTimestamp() < lease.ValidUntil;

    /// <summary>Checks the region once, and performs the next action.</summary>
    /// <param name="record">The witnesses' record, which names this region.</param>
    /// <param name="wasRejected">Whether a server has rejected a command in the last check.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task ReconcileAsync(WitnessRecord record, bool wasRejected, CancellationToken cancellationToken)
    {
        var nodes = await Agent.Own.ReadAsync(cancellationToken).ConfigureAwait(false);

        // Without Sentinels, no failover would ever start, so the agent chooses the primary.
        var server = nodes.IsUnmonitored ? Agent.Own.HeadOf(nodes.Servers) : nodes.Primary;
        if (server is not null)
        {
            PrimarySeenAt = Agent.Clock.GetTimestamp();
        }

        if (wasRejected && server is { IsPrimary: true })
        {
            // Lets the lease expire while the primary rejects its permit, so that the other region can be promoted.
            await WritePermitIssuer.ProbeAsync(server, cancellationToken).ConfigureAwait(false);
        }

        var action = server is null
            ? _rules.WithoutServer(nodes, TimeWithoutPrimary)
            : _rules.WithServer(server, record, TrackUnfinishedOperation(server, record));
        switch (action)
        {
            case ActiveAction.RenewPermit:
                _unfinished = null;
                Attention = null;
                await RenewPermitAsync(record, server!, nodes, cancellationToken).ConfigureAwait(false);
                break;
            case ActiveAction.Wait:
                Agent.Progress.Record("the region has no primary that may get the write permit");
                await RenewAsync(record, record.Stamp, cancellationToken).ConfigureAwait(false);
                break;
            case ActiveAction.Activate:
                await ActivateAsync(record, server!, cancellationToken).ConfigureAwait(false);
                break;
            case ActiveAction.LetLeaseExpire:
                // Does not release the lease, because a frozen server may have a write permit until the lease expires.
                _lease = null;
                throw new RegionException("no primary in the region responds, so its lease is not renewed");
        }
    }

    /// <summary>Returns the time for which a switch or promotion has been unfinished; zero if there is none.</summary>
    private TimeSpan TrackUnfinishedOperation(ServerState server, WitnessRecord record)
    {
        if (!ActiveRules.IsOperationUnfinished(server, record))
        {
            return TimeSpan.Zero;
        }

        var epoch = record.Last!.Value.Epoch;
        if (_unfinished?.Epoch != epoch)
        {
            _unfinished = (epoch, Agent.Clock.GetTimestamp());
        }

        return Agent.Clock.GetElapsedTime(_unfinished.Value.Since);
    }

    /// <summary>Checks the data of a new primary, and grants its first permit under a new epoch.</summary>
    private async Task ActivateAsync(WitnessRecord record, ServerState server, CancellationToken cancellationToken)
    {
        try
        {
            await _promotion.RequireDataAsync(server, record.Stamp, cancellationToken).ConfigureAwait(false);
        }
        catch (RegionException e)
        {
            // Lets the lease expire, so that either region can be promoted. Without the old permit, services stop retrying.
            _lease = null;
            Attention = e.Message;
            await server.Link.TryAsync(cancellationToken, ["DEL", WritePermit.Key]).ConfigureAwait(false);
            throw;
        }

        var lease = await AcquireAsync(record, server.Stamp, cancellationToken).ConfigureAwait(false);
        var operation = new RegionOperation(Agent.Lease, activity: null, Agent.Operator.StepDone);
        await _promotion.PromoteAsync(server, lease, operation, cancellationToken).ConfigureAwait(false);
        await _promotion.FinishAsync(server.Link, lease, operation, cancellationToken).ConfigureAwait(false);
    }

    private async Task RenewPermitAsync(
        WitnessRecord record,
        ServerState primary,
        RegionNodes nodes,
        CancellationToken cancellationToken)
    {
        // A promotion that was abandoned may have ended the epoch.
        var lease = await RenewAsync(record, primary.Stamp, cancellationToken).ConfigureAwait(false)
            ?? await AcquireAsync(record, primary.Stamp, cancellationToken).ConfigureAwait(false);
        await Agent.Operator.Permits.GrantAsync(primary, lease, cancellationToken).ConfigureAwait(false);
        if (primary.HandOver?.Epoch == lease.Epoch)
        {
            // During a planned switch, the Sentinels must not monitor the primary.
            ForgetRestoredSettings();
            return;
        }

        await RestoreSettingsAsync(primary.Link, cancellationToken).ConfigureAwait(false);
        if (primary.IsPromotable)
        {
            // After a failover, the Sentinels must not promote this server again before it is in sync.
            await primary.Link.TryAsync(cancellationToken, RegionServers.Priority(isPromotable: false))
                .ConfigureAwait(false);
        }

        if (nodes.Sentinels.Any(s => s.IsIdle))
        {
            await _promotion.MonitorAsync(primary.Link, cancellationToken).ConfigureAwait(false);
        }

        await _promotion.JoinAsync(primary.Link, primary.Epoch, nodes, cancellationToken).ConfigureAwait(false);
        Agent.Progress.Record(ActiveRules.FindProblem(nodes));
    }

    private async Task<RegionLease?> RenewAsync(
        WitnessRecord record,
        RegionStamp stamp,
        CancellationToken cancellationToken)
    {
        if (_lease is { } held)
        {
            var remaining = Agent.Clock.GetElapsedTime(Agent.Clock.GetTimestamp(), held.ValidUntil);
            if (!_rules.MustRenew(held.Permit, remaining, record, stamp))
            {
                return held;
            }
        }

        _lease = await Agent.Witnesses.LeaseAsync(record.Last!.Value, stamp, cancellationToken).ConfigureAwait(false);
        return _lease;
    }

    private async Task<RegionLease> AcquireAsync(
        WitnessRecord record,
        RegionStamp stamp,
        CancellationToken cancellationToken)
    {
        _lease = await Agent.Witnesses.AcquireAsync(Agent.Options.Name, record, stamp, cancellationToken).ConfigureAwait(false)
            ?? throw new RegionException("the witnesses did not grant a new epoch");
        Agent.Logger.LogInformation("Region {Region} has acquired the lease, epoch {Epoch}.", _lease.Region, _lease.Epoch);
        return _lease;
    }
}
