namespace AspireRedis.Regions;

/// <summary>Makes a region active after the lease has expired. Checks the region's data and clock first.</summary>
internal sealed class UnplannedPromotion(
    RegionOperator regions, string region, bool acceptLoss, RegionOptions options, TimeProvider clock)
{
    private readonly RegionWitnesses _witnesses = regions.Witnesses;
    private readonly RegionPromotion _promotion = regions.Promotion(region);
    private readonly RegionStandby _standby = regions.StandbyOf(region);

    public async Task<RegionPromotionResult> RunAsync(RegionOperation operation, CancellationToken cancellationToken)
    {
        operation.Activity?.SetTag(RegionMetrics.PlannedTag, false);
        var started = clock.GetTimestamp();
        var record = await _witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (record is { Holder: { } holder, Last: { } active })
        {
            throw new RegionException(holder == region
                ? $"Region '{region}' is already active, epoch {active.Epoch}."
                : $"Region '{holder}' is active and holds the lease, epoch {active.Epoch}. "
                    + "Use a planned switch, or wait until the lease expires.");
        }

        var head = await ChooseServerAsync(record, cancellationToken).ConfigureAwait(false);
        var mustResetSentinels = acceptLoss
            && await _promotion.MustResetSentinelsAsync(head, cancellationToken).ConfigureAwait(false);
        if (record.Last is null)
        {
            _witnesses.RequireForgottenLeaseExpired(record);
            record = record with { PermitExpiry = _witnesses.MaxExpiryOf(head.Stamp) };
        }

        var behind = record.TimeUntilExpiry(head.Time);
        if (behind > TimeSpan.Zero)
        {
            throw new RegionException(
                $"The clock of {head.Link.Name} is behind that of the last primary, so fencing tokens could go back. "
                + $"Correct the clock, or try again in {Math.Ceiling(behind.TotalSeconds)} s.");
        }

        if (record.Last is null)
        {
            record = await _witnesses
                .InitializeAsync(new WritePermit(region, head.Epoch), head.Stamp, options.LeaseTtl, cancellationToken)
                .ConfigureAwait(false);
        }

        cancellationToken.ThrowIfCancellationRequested();
        var none = CancellationToken.None;
        var permit = await _witnesses.StartEpochAsync(region, record, none).ConfigureAwait(false)
            ?? throw new RegionException(
                $"Region '{region}' could not acquire the lease, because it was renewed in the meantime.");
        operation.Step(PromotionStep.Leased);
        try
        {
            var lease = await _witnesses.LeaseAsync(permit, head.Stamp, none).ConfigureAwait(false)
                ?? throw new RegionException("The witnesses did not grant the lease.");
            operation.Step(PromotionStep.Recorded);
            if (mustResetSentinels)
            {
                await _standby.StopMonitoringAsync(none).ConfigureAwait(false);
                await _standby.RequireIdleSentinelsAsync(none).ConfigureAwait(false);
            }

            await _promotion.PromoteAsync(head, lease, operation, none).ConfigureAwait(false);
            await _promotion.FinishAsync(head.Link, lease, operation, none).ConfigureAwait(false);
        }
        catch (Exception e) when (e is RegionException || e.IsNodeFailure(none))
        {
            throw new RegionException(
                $"The promotion of region '{region}' is not complete. If a witness has recorded it, the region's "
                + $"agent continues it. {e.Message}",
                isChanged: true,
                e);
        }

        var duration = clock.GetElapsedTime(started);
        RegionMetrics.CountPromotion(region, isPlanned: false);
        return new RegionPromotionResult(region, permit.Epoch, head.Link.Node, duration, duration);
    }

    /// <summary>Returns the server to promote. Unless the caller accepts a loss, that server must have the data.</summary>
    private async Task<ServerState> ChooseServerAsync(WitnessRecord record, CancellationToken cancellationToken)
    {
        var own = regions.Servers(region);
        var servers = await own.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var head = own.HeadOf(servers) ?? throw new RegionException(
            $"No server in region '{region}' responds: {string.Join(", ", own.Servers.Select(s => s.Name))}.");
        if (record.Last?.Region == region)
        {
            var nodes = await own.ReadAsync(cancellationToken).ConfigureAwait(false);
            if (nodes is { Primary: null, IsUnmonitored: false } && !acceptLoss)
            {
                throw new RegionException(
                    $"The Sentinels of region '{region}' have not promoted {head.Link.Name}, so it may lack data. "
                    + "To promote it anyway, pass --accept-loss.");
            }

            head = nodes.Primary ?? head;
        }

        if (acceptLoss)
        {
            return head;
        }

        var active = record.Last ?? throw RegionOperator.NoActiveRegion();
        if (active.Region == region)
        {
            await _promotion.RequireDataAsync(head, record.Stamp, cancellationToken).ConfigureAwait(false);
        }
        else if (_standby.FindSyncProblem(servers, record) is { } problem)
        {
            throw new RegionException(
                $"Region '{region}' is not in sync: {problem}. To promote it anyway, pass --accept-loss.");
        }

        return head;
    }
}
