using AspireRedis.Coordination;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Regions;

/// <summary>
/// Performs operations on regions: status, planned switch, promotion and failback. Only one operation that changes a
/// region can run at a time, across all instances.
/// </summary>
/// <remarks>
/// An operation can run in any instance that can connect to the witnesses and the necessary regions. If the instance dies, the agents
/// complete or undo the operation, depending on whether the witnesses have already recorded a new active region. Safe for concurrent use.
/// </remarks>
internal sealed class RegionOperator : IAsyncDisposable
{
    private const string OperationLock = "region-operation";

    private readonly RegionOptions _options;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly Dictionary<string, RegionServers> _regions;

    /// <summary>Initializes a new instance of the <see cref="RegionOperator"/> class, and starts connecting to the witnesses.</summary>
    /// <param name="options">
    /// The options, with both regions and the witnesses. <see cref="RegionOptions.Name"/> is the region from which this instance connects.
    /// Do not change the options later.
    /// </param>
    /// <param name="clock">The clock that measures lease times; null for the system clock.</param>
    /// <param name="logger">The logger; null to log nothing.</param>
    /// <exception cref="ArgumentException">An option is invalid. The message names it.</exception>
    public RegionOperator(RegionOptions options, TimeProvider? clock = null, ILogger? logger = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        options.Validate(isService: false);
        _options = options;
        _clock = clock ?? TimeProvider.System;
        _logger = logger ?? NullLogger.Instance;
        Witnesses = new RegionWitnesses(options, _clock);
        Permits = new WritePermitIssuer(_clock, Witnesses.RecordExpiryAsync);
        _regions = options.Regions.ToDictionary(
            region => region.Name,
            region => new RegionServers(region, fromOutside: region.Name != options.Name, options.NodeTimeout));
    }

    public RegionWitnesses Witnesses { get; }

    public WritePermitIssuer Permits { get; }

    /// <summary>
    /// Gets or sets a callback for tests. The callback runs after each step of an operation, and receives the step's name in the trace.
    /// </summary>
    public Action<string>? StepDone { get; set; }

    public RegionServers Servers(string region) => _regions[_options[region].Name];

    public RegionServers Other(string region) => _regions[_options.Regions.First(r => r.Name != region).Name];

    public RegionPromotion Promotion(string region)
        => new(Servers(region), Other(region), _options, Permits, _logger);

    /// <summary>Returns the state of both regions, without changing anything.</summary>
    /// <exception cref="RegionException">Too few witnesses are available.</exception>
    /// <exception cref="OperationCanceledException">The operation was cancelled.</exception>
    public async Task<RegionStatus> StatusAsync(CancellationToken cancellationToken = default)
    {
        var record = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        var (last, holder) = record;
        var regions = await Task.WhenAll(_regions.Values.Select(r => r.ReadAsync(cancellationToken)))
            .ConfigureAwait(false);
        var primary = regions.FirstOrDefault(r => r.Name == last?.Region)?.Primary;
        var reports = regions.Select(region => ReportOf(region, record, primary)).ToList();
        return new RegionStatus(last?.Region, last?.Epoch ?? 0, holder, Witnesses.Ready, Witnesses.Count, reports);
    }

    /// <summary>
    /// Promotes the standby after the active region was lost. Writes that the lost region acknowledged but did not replicate are missing,
    /// unless a later failback recovers them. <see cref="StatusAsync"/> shows how far the standby is behind.
    /// </summary>
    /// <param name="region">The standby, or the active region if its primary gets no write permit because it may lack data.</param>
    /// <param name="acceptLoss">Whether to promote the region even if it is not in sync, or may lack data.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. Cancellation has no effect once the standby has acquired the lease.
    /// </param>
    /// <exception cref="ArgumentException">The region does not exist.</exception>
    /// <exception cref="RegionException">
    /// The region is already active, the other region still holds the lease, the standby was not in sync, another operation is running, or
    /// too few witnesses are available. If <see cref="RegionException.IsChanged"/> is true, the promotion has started but is not complete.
    /// </exception>
    /// <exception cref="OperationCanceledException">The operation was cancelled. Nothing has changed.</exception>
    public Task<RegionPromotionResult> PromoteAsync(
        string region,
        bool acceptLoss = false,
        CancellationToken cancellationToken = default)
        => OperateAsync(
            "redis region promotion",
            region,
            operation => new UnplannedPromotion(this, region, acceptLoss, _options, _clock).RunAsync(operation, cancellationToken),
            cancellationToken);

    /// <summary>
    /// Makes the standby the active region without losing writes. Redis pauses writes during the switch. After the switch, it rejects them
    /// with the name of the new active region. The switch is undone if it takes longer than half of <see cref="RegionOptions.MaxPause"/>,
    /// or if it fails before the witnesses have transferred the lease.
    /// </summary>
    /// <param name="region">The standby.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. Cancellation has no effect once the witnesses have transferred the lease.
    /// </param>
    /// <exception cref="ArgumentException">The region does not exist.</exception>
    /// <exception cref="RegionException">
    /// The region is already active, the other region is not active or cannot be reached, the standby is not in sync, another operation is
    /// running, or too few witnesses or Sentinels are available. If <see cref="RegionException.IsChanged"/> is true, the switch has started
    /// but is not complete.
    /// </exception>
    /// <exception cref="OperationCanceledException">The operation was cancelled. Nothing has changed.</exception>
    public Task<RegionPromotionResult> SwitchAsync(string region, CancellationToken cancellationToken = default)
        => OperateAsync(
            "redis region switch",
            region,
            operation => SwitchOnceAsync(region, operation, cancellationToken),
            cancellationToken);

    /// <summary>
    /// Turns a lost region into the standby if it has returned with writes that the active region does not have. These writes are saved to
    /// a file before they are overwritten, so that people can repeat them. Each line of the file is a JSON object with the region, epoch,
    /// server, encoding and command. A region without such writes needs no failback: its agent makes it the standby.
    /// </summary>
    /// <param name="region">The region that was lost.</param>
    /// <param name="file">The path of the file to create. The file must not exist.</param>
    /// <param name="appendOnlyDirectory">
    /// The directory where this instance finds the server's append-only file; null for the path that the server reports. Used only if the
    /// server's replication backlog no longer has the writes, for example after a restart.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException">The region does not exist.</exception>
    /// <exception cref="RegionException">
    /// The region is active or already a standby, a server cannot be reached, its writes cannot be read, another operation is running, or
    /// too few witnesses are available. No data was overwritten.
    /// </exception>
    /// <exception cref="OperationCanceledException">The operation was cancelled. No data was overwritten.</exception>
    public Task<RegionFailbackResult> FailbackAsync(
        string region,
        string file,
        string? appendOnlyDirectory = null,
        CancellationToken cancellationToken = default)
        => FailbackAsync(region, file, (_, path, _) => Task.FromResult(appendOnlyDirectory ?? path), cancellationToken);

    /// <summary>Performs a failback for a caller that must first fetch the append-only file, for example from a container.</summary>
    public async Task<RegionFailbackResult> FailbackAsync(
        string region,
        string file,
        AppendOnlyFileLocator locateFiles,
        CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(file);
        try
        {
            return await OperateAsync("redis region failback", region, RunAsync, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (Exception e) when (e.IsNodeFailure(cancellationToken))
        {
            throw new RegionException($"A Redis node failed during the operation: {e.Message}", isChanged: false, e);
        }

        async Task<RegionFailbackResult> RunAsync(RegionOperation operation)
        {
            var (last, _) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
            if (last is not { } active || active.Region == region)
            {
                throw new RegionException($"Region '{region}' is active and needs no failback.");
            }

            var failback = new RegionFailback(Servers(region), Other(region), StandbyOf(region), _logger);
            return await failback.RunAsync(file, locateFiles, operation, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Checks that no server runs during a restore, because its data could replace the restored data.</summary>
    /// <exception cref="RegionException">A server of either region responds.</exception>
    public async Task RequireStoppedServersAsync(CancellationToken cancellationToken)
    {
        foreach (var server in _regions.Values.SelectMany(region => region.Servers))
        {
            // A server answers this command even while it loads its data.
            if (await server.TryAsync(cancellationToken, ["ROLE"]).ConfigureAwait(false) is not null)
            {
                throw new RegionException(
                    $"{server.Name} is running. Stop the services, agents and servers of both regions first.");
            }
        }
    }

    /// <summary>Lets jobs and consumer groups run after a restore. Returns false if they were not waiting.</summary>
    /// <exception cref="RegionException">The region has no primary with a write permit, or the primary failed.</exception>
    public async Task<bool> ResumeAsync(string region, CancellationToken cancellationToken = default)
    {
        var record = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        var primary = await Servers(region).FindPrimaryAsync(cancellationToken).ConfigureAwait(false);
        if (primary is null || !primary.IsPrimaryOf(record))
        {
            throw new RegionException($"Region '{region}' has no primary with a write permit. Promote it first.");
        }

        var replies = await primary.Link.TryAsync(cancellationToken, ["DEL", RestoreHold.Key]).ConfigureAwait(false)
            ?? throw new RegionException($"{primary.Link.Name} failed. Repeat the command.", isChanged: true);
        return replies is [1L];
    }

    /// <summary>Closes all connections.</summary>
    public async ValueTask DisposeAsync()
    {
        foreach (var servers in _regions.Values)
        {
            await servers.DisposeAsync().ConfigureAwait(false);
        }

        await Witnesses.DisposeAsync().ConfigureAwait(false);
    }

    public RegionStandby StandbyOf(string region) => new(Servers(region), Other(region), _options, _logger);

    private RegionReport ReportOf(RegionNodes region, WitnessRecord record, ServerState? primary)
    {
        var report = new RegionReport(
            region.Name,
            IsActive: region.Name == record.Last?.Region,
            Head: primary?.Link.Name,
            Servers: _options[region.Name].ServerNodes.Count,
            ServersReached: region.Servers.Count,
            SentinelsMonitoring: region.Sentinels.Count(s => s.Primary is not null),
            IsInSync: false,
            LagBytes: null,
            Lag: null);
        if (report.IsActive)
        {
            return report;
        }

        if (Servers(region.Name).HeadOf(region.Servers) is not { } head)
        {
            return report with { Head = null };
        }

        var standby = StandbyOf(region.Name);
        return report with
        {
            Head = head.Link.Name,
            IsInSync = standby.FindSyncProblem(region.Servers, record) is null,
            LagBytes = head.Info.Id == primary?.Info.Id ? Math.Max(0, primary.Info.Offset - head.Info.Offset) : null,
            Lag = standby.LagOf(head, record),
        };
    }

    private async Task<RegionPromotionResult> SwitchOnceAsync(
        string region,
        RegionOperation operation,
        CancellationToken cancellationToken)
    {
        operation.Activity?.SetTag(RegionMetrics.PlannedTag, true);
        var record = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        var active = record.Last ?? throw NoActiveRegion();
        if (active.Region == region)
        {
            throw new RegionException($"Region '{region}' is already active, epoch {active.Epoch}.");
        }

        if (record.Holder != active.Region)
        {
            throw new RegionException(
                $"Region '{active.Region}' no longer holds the lease, epoch {active.Epoch}. "
                + "Promote the standby instead of switching.");
        }

        var plannedSwitch = new RegionSwitch(Other(region), Servers(region), this, _options, operation, _logger);
        var result = await plannedSwitch.RunAsync(record, cancellationToken).ConfigureAwait(false);
        RegionMetrics.CountPromotion(region, isPlanned: true);
        return result;
    }

    /// <summary>Runs an operation, unless another one is already running in any instance.</summary>
    private async Task<T> OperateAsync<T>(
        string name,
        string region,
        Func<RegionOperation, Task<T>> operation,
        CancellationToken cancellationToken)
    {
        _ = _options[region];
        var activity = CoordinationDiagnostics.StartClientSpan(name)?.SetTag("redis.region", region);
        using var spanEnd = activity.StopAtExit();
        try
        {
            var operationLock = await LockOperationsAsync(cancellationToken).ConfigureAwait(false);
            await using var lockScope = operationLock.ConfigureAwait(false);
            return await operation(new RegionOperation(operationLock, activity, StepDone)).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            activity.Fail(e);
            throw;
        }
    }

    private async Task<ILease> LockOperationsAsync(CancellationToken cancellationToken)
    {
        try
        {
            var lease = await Witnesses.TryLockAsync(OperationLock, _options.LeaseTtl, TimeSpan.Zero, cancellationToken)
                .ConfigureAwait(false);
            return lease ?? throw new RegionException(
                "Another operation on the regions is running. Try again when it has finished.");
        }
        catch (NoQuorumException e)
        {
            throw new RegionException($"Too few witnesses are available: {e.Message}", isChanged: false, e);
        }
    }

    public static RegionException NoActiveRegion()
        => new("The witnesses know no active region. Start the agents and all servers of both regions.");
}
