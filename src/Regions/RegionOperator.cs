using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Regions;

/// <summary>
/// Performs operations on regions: status, planned switch, promotion and failback. Only one operation that changes a
/// region can run at a time, across all processes.
/// </summary>
/// <remarks>
/// An operation can run in any process that can connect to the witnesses and the necessary regions. If the process dies, the agents
/// complete or undo the operation, depending on whether the witnesses have already recorded a new active region. Safe for concurrent use.
/// </remarks>
public sealed class RegionOperator : IAsyncDisposable
{
    private const string OperationLock = "region-operation";
    private const string PlannedTag = "redis.region.planned";

    private readonly RegionOptions _options;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly PermitWriter _permits;
    private readonly Dictionary<string, RegionServers> _regions;

    /// <summary>Initializes a new instance of the <see cref="RegionOperator"/> class, and starts connecting to the witnesses.</summary>
    /// <param name="options">
    /// The options, with both regions and the witnesses. <see cref="RegionOptions.Name"/> is the region from which this process connects.
    /// Do not change the options later.
    /// </param>
    /// <param name="clock">The clock that measures lease times; null for the system clock.</param>
    /// <param name="logger">The logger; null to log nothing.</param>
    /// <exception cref="ArgumentException">An option is invalid. The message names it.</exception>
    public RegionOperator(RegionOptions options, TimeProvider? clock = null, ILogger<RegionOperator>? logger = null)
        : this(options, clock ?? TimeProvider.System, (ILogger?)logger ?? NullLogger.Instance)
    {
    }

    internal RegionOperator(RegionOptions options, TimeProvider clock, ILogger logger)
    {
        ArgumentNullException.ThrowIfNull(options);
        options.Validate(isService: false);
        _options = options;
        _clock = clock;
        _logger = logger;
        _permits = new PermitWriter(_clock);
        Witnesses = new RegionWitnesses(options, _clock);
        _regions = options.Regions.ToDictionary(
            region => region.Name,
            region => new RegionServers(region, fromOutside: region.Name != options.Name, options.NodeTimeout));
    }

    internal RegionWitnesses Witnesses { get; }

    /// <summary>
    /// Gets or sets a callback for tests. The callback runs after each step of an operation, and receives the step's name in the trace.
    /// </summary>
    internal Action<string>? StepDone { get; set; }

    internal RegionServers Servers(string region) => _regions[_options[region].Name];

    internal RegionServers Other(string region) => _regions[_options.Regions.First(r => r.Name != region).Name];

    internal RegionPromotion Promotion(string region)
        => new(Servers(region), this, _options, _permits, _logger);

    /// <summary>Adds a completed step to the trace.</summary>
    internal void RecordStep(string step, Activity? activity)
    {
        activity?.AddEvent(new ActivityEvent(step));
        StepDone?.Invoke(step);
    }

    /// <summary>Returns the state of both regions, without changing anything.</summary>
    /// <exception cref="RegionException">Too few witnesses are available.</exception>
    /// <exception cref="OperationCanceledException">The operation was cancelled.</exception>
    public async Task<RegionStatus> StatusAsync(CancellationToken cancellationToken = default)
    {
        var (last, holder) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        var regions = await Task.WhenAll(_regions.Values.Select(r => r.ReadAsync(cancellationToken)))
            .ConfigureAwait(false);
        var primary = regions.FirstOrDefault(r => r.Name == last?.Region)?.Primary;
        var reports = regions.Select(region => ReportOf(region, last, primary)).ToList();
        return new RegionStatus(last?.Region, last?.Epoch ?? 0, holder, Witnesses.Ready, Witnesses.Count, reports);
    }

    /// <summary>
    /// Promotes the standby after the active region was lost. Writes that the lost region acknowledged but did not replicate are missing,
    /// unless a later failback recovers them. <see cref="StatusAsync"/> shows when the standby last received data.
    /// </summary>
    /// <param name="region">The standby.</param>
    /// <param name="acceptLoss">Whether to promote the standby even if it was not in sync with the lost region.</param>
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
            activity => PromoteOnceAsync(region, acceptLoss, activity, cancellationToken),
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
            activity => SwitchOnceAsync(region, activity, cancellationToken),
            cancellationToken);

    /// <summary>
    /// Turns a lost region into the standby if it has returned with writes that the active region does not have. These writes are saved to
    /// a file before they are overwritten, so that people can repeat them. Each line of the file is a JSON object with the region, epoch,
    /// server, encoding and command. A region without such writes needs no failback: its agent makes it the standby.
    /// </summary>
    /// <param name="region">The region that was lost.</param>
    /// <param name="file">The path of the file to create. The file must not exist.</param>
    /// <param name="appendOnlyDirectory">
    /// The directory where this process finds the server's append-only file; null for the path that the server reports. Used only if the
    /// server has restarted since the region was lost.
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
    internal async Task<RegionFailbackResult> FailbackAsync(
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

        async Task<RegionFailbackResult> RunAsync(Activity? activity)
        {
            var (last, _) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
            if (last is not { } active || active.Region == region)
            {
                throw new RegionException($"Region '{region}' is active and needs no failback.");
            }

            var failback = new RegionFailback(Servers(region), Other(region), this, _logger);
            return await failback.RunAsync(active, file, locateFiles, activity, cancellationToken)
                .ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Saves a snapshot of a region to a folder, while services continue to work. The region can be the active one or the standby. The data
    /// comes from a replica, or from the primary if no replica is in sync.
    /// </summary>
    /// <param name="region">The region.</param>
    /// <param name="directory">The folder, which must be empty or not exist.</param>
    /// <param name="progress">Receives the number of bytes copied so far; null for no reports.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. A cancelled backup leaves no files in the folder.
    /// </param>
    /// <returns>The description of the backup, which is also in the folder.</returns>
    /// <exception cref="ArgumentException">The region does not exist.</exception>
    /// <exception cref="RegionException">The folder is not empty, no server in the region is in sync, or the copy failed.</exception>
    /// <exception cref="OperationCanceledException">The operation was cancelled.</exception>
    internal Task<RegionBackup> BackupAsync(
        string region,
        string directory,
        IProgress<RegionProgress>? progress = null,
        CancellationToken cancellationToken = default)
        => new RegionSnapshot(Servers(region), _clock, _logger).TakeAsync(directory, progress, cancellationToken);

    /// <summary>
    /// Restores a backup into the active region, which replicates the data to the standby. Both regions must be empty, except for keys that
    /// idle services create. During the restore, writes from services fail with <see cref="RegionNotActiveException"/>.
    /// </summary>
    /// <param name="loaded">A connection to a temporary <c>redis-server</c> that has loaded the snapshot and has no other data.</param>
    /// <param name="progress">Receives the number of keys restored so far; null for no reports.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. Cancellation has no effect once the first key was written.
    /// </param>
    /// <exception cref="RegionException">
    /// No region is active, its primary cannot be reached, a server in either region has data, another operation is running, or too few
    /// witnesses are available. If <see cref="RegionException.IsChanged"/> is true, the regions may have only a part of the backup.
    /// </exception>
    /// <exception cref="OperationCanceledException">The operation was cancelled. Nothing has changed.</exception>
    internal async Task<RegionRestoreResult> RestoreAsync(
        NodeLink loaded,
        IProgress<RegionProgress>? progress = null,
        CancellationToken cancellationToken = default)
    {
        var operationLock = await LockOperationsAsync(cancellationToken).ConfigureAwait(false);
        await using var lockScope = operationLock.ConfigureAwait(false);
        var (last, holder) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (last is not { } active || holder != active.Region)
        {
            throw new RegionException(
                "No region accepts writes at the moment. Check that its agents are running, or promote a region.");
        }

        var restore = new RegionRestore(Servers(active.Region), Other(active.Region), _logger);
        var result = await restore.RunAsync(active, loaded, progress, cancellationToken).ConfigureAwait(false);

        var (lastAfterRestore, _) = await Witnesses.ReadAsync(CancellationToken.None).ConfigureAwait(false);
        if (lastAfterRestore != last)
        {
            throw new RegionException(
                "A different region became active during the restore, and may contain only part of the backup.",
                isChanged: true);
        }

        return result;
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

    internal RegionStandby StandbyOf(string region) => new(Servers(region), Other(region), _logger);

    private static void CountPromotion(string region, bool isPlanned)
        => RegionMetrics.Promotions.Add(1, RegionMetrics.Of(region), new(PlannedTag, isPlanned));

    private RegionReport ReportOf(RegionNodes region, RegionPermit? active, ServerState? primary)
    {
        var report = new RegionReport(
            region.Name,
            IsActive: region.Name == active?.Region,
            Head: primary?.Link.Name,
            Servers: _options[region.Name].ServerNodes.Count,
            ServersReached: region.Servers.Count,
            SentinelsMonitoring: region.Sentinels.Count(s => s.Primary is not null),
            IsInSync: false,
            LagBytes: null,
            SilentFor: null);
        if (report.IsActive)
        {
            return report;
        }

        if (StandbyOf(region.Name).HeadOf(region.Servers) is not { } head)
        {
            return report with { Head = null };
        }

        return report with
        {
            Head = head.Link.Name,
            IsInSync = Servers(region.Name).IsInSync(head, active),
            LagBytes = head.Info.Id == primary?.Info.Id ? Math.Max(0, primary.Info.Offset - head.Info.Offset) : null,
            SilentFor = head.Info.SilentFor,
        };
    }

    private async Task<RegionPromotionResult> SwitchOnceAsync(
        string region,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        activity?.SetTag(PlannedTag, true);
        var (active, holder) = await ReadActiveAsync(cancellationToken).ConfigureAwait(false);
        if (active.Region == region)
        {
            throw new RegionException($"Region '{region}' is already active, epoch {active.Epoch}.");
        }

        if (holder != active.Region)
        {
            throw new RegionException(
                $"Region '{active.Region}' no longer holds the lease, epoch {active.Epoch}. "
                + "Promote the standby instead of switching.");
        }

        var plannedSwitch = new RegionSwitch(Servers(active.Region), Servers(region), this, _options, _logger);
        var result = await plannedSwitch.RunAsync(active, activity, cancellationToken).ConfigureAwait(false);
        CountPromotion(region, isPlanned: true);
        return result;
    }

    private async Task<RegionPromotionResult> PromoteOnceAsync(
        string region,
        bool acceptLoss,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        activity?.SetTag(PlannedTag, false);
        var started = _clock.GetTimestamp();
        var (active, holder) = await ReadActiveAsync(cancellationToken).ConfigureAwait(false);
        if (holder == region && active.Region == region)
        {
            throw new RegionException($"Region '{region}' is already active, epoch {active.Epoch}.");
        }

        // If the region holds the lease but is not active, an earlier promotion was interrupted. This one continues it.
        if (holder is not null && holder != region)
        {
            throw new RegionException(
                $"Region '{holder}' is active and holds the lease, epoch {active.Epoch}. "
                + "Use a planned switch, or wait until the lease expires.");
        }

        var promotion = Promotion(region);
        var head = await promotion.ChooseServerAsync(cancellationToken).ConfigureAwait(false);
        if (head is null)
        {
            var names = Servers(region).Servers.Select(s => s.Name);
            throw new RegionException($"No server in region '{region}' responds: {string.Join(", ", names)}.");
        }

        // If the witnesses already name this region, an earlier promotion has passed this check.
        if (!acceptLoss && active.Region != region && !head.HasDataOf(active))
        {
            throw new RegionException(
                $"Region '{region}' is not in sync: {head.Link.Name} has the data of "
                + $"{head.Last?.ToString() ?? "no region"}, and '{active}' was last active.");
        }

        cancellationToken.ThrowIfCancellationRequested();
        var lease = await AcquireLeaseAsync(region, active.Epoch).ConfigureAwait(false);
        RecordStep(PromotionStep.Leased, activity);
        await Witnesses.WriteAsync(lease.Permit, CancellationToken.None).ConfigureAwait(false);
        RecordStep(PromotionStep.Recorded, activity);
        try
        {
            await promotion.RunAsync(head.Link, lease, activity, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception e) when (e.IsNodeFailure(CancellationToken.None))
        {
            throw new RegionException(
                $"The promotion of region '{region}' is not complete, but its agent continues it. "
                + $"{head.Link.Name} failed: {e.Message}",
                isChanged: true,
                e);
        }

        var duration = _clock.GetElapsedTime(started);
        CountPromotion(region, isPlanned: false);
        return new RegionPromotionResult(region, lease.Epoch, head.Link.Node, duration, duration);
    }

    private async Task<RegionLease> AcquireLeaseAsync(string region, long lastEpoch)
    {
        try
        {
            return await Witnesses.AcquireAsync(region, lastEpoch, CancellationToken.None).ConfigureAwait(false)
                ?? throw new RegionException(
                    $"Region '{region}' could not acquire the lease, because the other region holds it again.");
        }
        catch (NoQuorumException e)
        {
            throw new RegionException(e.Message, isChanged: false, e);
        }
    }

    /// <summary>Runs an operation, unless another one is already running in any process.</summary>
    private async Task<T> OperateAsync<T>(
        string name,
        string region,
        Func<Activity?, Task<T>> operation,
        CancellationToken cancellationToken)
    {
        _ = _options[region];
        using var activity = CoordinationDiagnostics.StartClientSpan(name)?.SetTag("redis.region", region);
        try
        {
            var operationLock = await LockOperationsAsync(cancellationToken).ConfigureAwait(false);
            await using var lockScope = operationLock.ConfigureAwait(false);
            return await operation(activity).ConfigureAwait(false);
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

    private async Task<(RegionPermit Active, string? Holder)> ReadActiveAsync(CancellationToken cancellationToken)
    {
        var (last, holder) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (last is null)
        {
            throw new RegionException(
                "No region has been active yet. Start the agents in the initial region to activate it.");
        }

        return (last.Value, holder);
    }
}
