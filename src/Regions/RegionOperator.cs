using System.Diagnostics;
using System.Net;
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
public sealed partial class RegionOperator : IAsyncDisposable
{
    private const string Operation = "region-operation";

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
        _regions = options.Regions.ToDictionary(r => r.Name, r => new RegionServers(r, r.Name != options.Name, options.NodeTimeout),
            StringComparer.Ordinal);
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

    internal void Did(PromotionPhase phase, Activity? activity) => Did(phase.ToString().ToLowerInvariant(), activity);

    /// <summary>Adds a completed step to the trace.</summary>
    internal void Did(string step, Activity? activity)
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
        var looks = await Task.WhenAll(_options.Regions.Select(async region =>
        {
            var servers = Servers(region.Name);
            var sentinels = servers.LookAtSentinelsAsync(cancellationToken);
            return (Name: region.Name, Servers: await servers.LookAsync(cancellationToken).ConfigureAwait(false), Sentinels: await sentinels
                .ConfigureAwait(false));
        })).ConfigureAwait(false);
        var active = looks.FirstOrDefault(l => l.Name == last?.Region);
        var primary = active.Name is null ? null : RegionServers.PrimaryOf(active.Servers, active.Sentinels);
        return new RegionStatus(last?.Region, last?.Epoch ?? 0, holder, Witnesses.Ready, Witnesses.Count, [.. looks.Select(look =>
        {
            var isActive = look.Name == last?.Region;
            var head = isActive ? primary : StandbyOf(look.Name).HeadOf(look.Servers);
            return new RegionReport(look.Name, isActive, head?.Link.Name, _options[look.Name].ServerNodes.Count, look.Servers.Count,
                look.Sentinels.Count(s => s.Primary is not null), !isActive && head is not null && IsInSync(head, look.Name, last),
                isActive || head is null || primary is null || head.Info.Id != primary.Info.Id ? null
                    : Math.Max(0, primary.Info.Offset - head.Info.Offset),
                isActive ? null : head?.Info.SilentFor);
        })]);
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
    public Task<RegionPromotionResult> PromoteAsync(string region, bool acceptLoss = false, CancellationToken cancellationToken = default)
        => ActivateAsync("redis region promotion", region, isPlanned: false,
            activity => PromoteOnceAsync(region, acceptLoss, activity, cancellationToken), cancellationToken);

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
        => ActivateAsync("redis region switch", region, isPlanned: true, async activity =>
        {
            var (active, holder) = await ReadActiveAsync(cancellationToken).ConfigureAwait(false);
            if (active.Region == region)
            {
                throw new RegionException($"Region '{region}' is already active, epoch {active.Epoch}.");
            }
            if (holder != active.Region)
            {
                throw new RegionException(
                    $"Region '{active.Region}' no longer holds the lease, epoch {active.Epoch}. Promote the standby instead of switching.");
            }
            return await new RegionSwitch(Servers(active.Region), Servers(region), this, _options, _logger)
                .RunAsync(active, activity, cancellationToken).ConfigureAwait(false);
        }, cancellationToken);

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
        string region, string file, string? appendOnlyDirectory = null, CancellationToken cancellationToken = default)
        => FailbackAsync(region, file, (_, directory, _) => Task.FromResult(appendOnlyDirectory ?? directory), cancellationToken);

    /// <param name="region">The region that was lost.</param>
    /// <param name="file">The path of the file to create.</param>
    /// <param name="filesOf">
    /// Returns the directory where this process finds a server's append-only file. The arguments are the server and the path that it
    /// reports. The server has stopped accepting writes before this call, so the file can be copied.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    internal async Task<RegionFailbackResult> FailbackAsync(string region, string file,
        Func<EndPoint, string, CancellationToken, Task<string>> filesOf, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(file);
        try
        {
            return await OperateAsync("redis region failback", region, async activity =>
            {
                var (last, _) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
                return last is { } active && active.Region != region
                    ? await new RegionFailback(Servers(region), Other(region), this, _logger)
                        .RunAsync(active, file, filesOf, activity, cancellationToken).ConfigureAwait(false)
                    : throw new RegionException($"Region '{region}' is active and needs no failback.");
            }, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (RegionPromotion.IsAway(e, cancellationToken))
        {
            throw new RegionException($"A Redis node failed during the operation: {e.Message}", isChanged: false, e);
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
    internal Task<RegionBackup> BackupAsync(string region, string directory, IProgress<RegionProgress>? progress = null,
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
    internal async Task<RegionRestoreResult> RestoreAsync(NodeLink loaded, IProgress<RegionProgress>? progress = null,
        CancellationToken cancellationToken = default)
    {
        var turn = await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
        await using var turnScope = turn.ConfigureAwait(false);
        var (last, holder) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (last is not { } active || holder != active.Region)
        {
            throw new RegionException("No region accepts writes at the moment. Check that its agents are running, or promote a region.");
        }
        var result = await new RegionRestore(Servers(active.Region), Other(active.Region), _logger)
            .RunAsync(active, loaded, progress, cancellationToken).ConfigureAwait(false);
        return (await Witnesses.ReadAsync(CancellationToken.None).ConfigureAwait(false)).Last == last ? result
            : throw new RegionException("A different region became active during the restore, and may contain only part of the backup.",
                isChanged: true);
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

    private async Task<RegionPromotionResult> PromoteOnceAsync(
        string region, bool acceptLoss, Activity? activity, CancellationToken cancellationToken)
    {
        var began = _clock.GetTimestamp();
        var (active, holder) = await ReadActiveAsync(cancellationToken).ConfigureAwait(false);
        if (holder == region && active.Region == region)
        {
            throw new RegionException($"Region '{region}' is already active, epoch {active.Epoch}.");
        }
        // If the region holds the lease but is not active, an earlier promotion was interrupted. This one continues it.
        if (holder is not null && holder != region)
        {
            throw new RegionException(
                $"Region '{holder}' is active and holds the lease, epoch {active.Epoch}. Use a planned switch, or wait until the lease expires.");
        }
        var servers = await Servers(region).LookAsync(cancellationToken).ConfigureAwait(false);
        var head = Promotion(region).HeadOf(servers)
            ?? throw new RegionException($"No server in region '{region}' responds: {string.Join(", ", Servers(region).Servers.Select(s => s.Name))}.");
        // If the witnesses already name this region, an earlier promotion has passed this check.
        if (!acceptLoss && active.Region != region && !HasDataOf(head, active))
        {
            throw new RegionException(
                $"Region '{region}' is not in sync: {head.Link.Name} has the data of {head.Last?.ToString() ?? "no region"}, and '{active}' was last active.");
        }
        cancellationToken.ThrowIfCancellationRequested();
        RegionLease? lease;
        try
        {
            lease = await Witnesses.AcquireAsync(region, active.Epoch, CancellationToken.None).ConfigureAwait(false);
        }
        catch (NoQuorumException e)
        {
            throw new RegionException(e.Message, isChanged: false, e);
        }
        if (lease is null)
        {
            throw new RegionException($"Region '{region}' could not acquire the lease, because the other region holds it again.");
        }
        Did(PromotionPhase.Leased, activity);
        await Witnesses.WriteAsync(new RegionPermit(region, lease.Epoch), CancellationToken.None).ConfigureAwait(false);
        Did(PromotionPhase.Recorded, activity);
        try
        {
            await Promotion(region).RunAsync(head.Link, lease, activity, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception e) when (RegionPromotion.IsAway(e, CancellationToken.None))
        {
            throw new RegionException(
                $"The promotion of region '{region}' is not complete, but its agent continues it. {head.Link.Name} failed: {e.Message}",
                isChanged: true, e);
        }
        var took = _clock.GetElapsedTime(began);
        return new RegionPromotionResult(region, lease.Epoch, head.Link.Node, took, took);
    }

    /// <summary>
    /// Returns true if the server's data comes from the region that was last active. The region's latest writes may still be missing.
    /// </summary>
    internal static bool HasDataOf(ServerState server, RegionPermit active) => server.Last == active;

    internal bool IsInSync(ServerState head, string region, RegionPermit? active)
        => active is { } last && HasDataOf(head, last) && head.Info.IsLinked && head.Primary is { } primary
            && !_options[region].HasServer(primary);

    /// <summary>Runs an operation, unless another one is already running in any process.</summary>
    private Task<RegionPromotionResult> ActivateAsync(string name, string region, bool isPlanned,
        Func<Activity?, Task<RegionPromotionResult>> operation, CancellationToken cancellationToken)
        => OperateAsync(name, region, async activity =>
        {
            activity?.SetTag("redis.region.planned", isPlanned);
            var result = await operation(activity).ConfigureAwait(false);
            RegionMetrics.Promotions.Add(1, RegionMetrics.Of(region), new("redis.region.planned", isPlanned));
            return result;
        }, cancellationToken);

    private async Task<T> OperateAsync<T>(
        string name, string region, Func<Activity?, Task<T>> operation, CancellationToken cancellationToken)
    {
        _ = _options[region];
        using var activity = CoordinationDiagnostics.StartClientSpan(name)?.SetTag("redis.region", region);
        try
        {
            var turn = await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
            await using var turnScope = turn.ConfigureAwait(false);
            return await operation(activity).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            activity.Fail(e);
            throw;
        }
    }

    private async Task<ILease> TakeTurnAsync(CancellationToken cancellationToken)
    {
        try
        {
            return await Witnesses.TryWorkAsync(Operation, _options.LeaseTtl, TimeSpan.Zero, cancellationToken).ConfigureAwait(false)
                ?? throw new RegionException("Another operation on the regions is running. Try again when it has finished.");
        }
        catch (NoQuorumException e)
        {
            throw new RegionException($"Too few witnesses are available: {e.Message}", isChanged: false, e);
        }
    }

    private async Task<(RegionPermit Active, string? Holder)> ReadActiveAsync(CancellationToken cancellationToken)
        => await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false) is ({ } active, var holder) ? (active, holder)
            : throw new RegionException("No region has been active yet. Start the agents in the initial region to activate it.");
}

/// <summary>Describes the state of both regions. Immutable.</summary>
/// <param name="ActiveRegion">The region that was last active; null if there was none.</param>
/// <param name="Epoch">The epoch of <paramref name="ActiveRegion"/>; 0 if there was none.</param>
/// <param name="LeaseHolder">The region that currently holds the lease, which allows writes; null if none does.</param>
/// <param name="WitnessesReady">The number of witnesses that can vote.</param>
/// <param name="Witnesses">The number of witnesses.</param>
/// <param name="Regions">The state of each region.</param>
public sealed record RegionStatus(
    string? ActiveRegion, long Epoch, string? LeaseHolder, int WitnessesReady, int Witnesses, IReadOnlyList<RegionReport> Regions)
{
    /// <summary>Gets the reason why the standby cannot take over; null if it can.</summary>
    internal string? Missing => LeaseHolder is null ? "no region holds the lease that permits writes"
        : WitnessesReady <= Witnesses / 2 ? $"only {WitnessesReady} of {Witnesses} witnesses are ready"
        : Regions.FirstOrDefault(r => !r.IsActive && !r.IsInSync) is { } standby ? $"{standby.Name} is not in sync"
        : null;
}

/// <summary>Describes the state of one region. Immutable.</summary>
/// <param name="Name">The name of the region.</param>
/// <param name="IsActive">Whether this region is the <see cref="RegionStatus.ActiveRegion"/>.</param>
/// <param name="Head">
/// The primary of the active region, or the main replica of a standby, as <c>host:port</c>; null if there is none. The main replica
/// replicates from the active region, and the standby's other servers replicate from the main replica.
/// </param>
/// <param name="Servers">The number of servers.</param>
/// <param name="ServersReached">The number of servers that responded.</param>
/// <param name="SentinelsMonitoring">
/// The number of Sentinels that monitor the region. All Sentinels should monitor the active region, and none should monitor a standby.
/// </param>
/// <param name="IsInSync">Whether the standby's main replica is connected to the active primary and has its data.</param>
/// <param name="LagBytes">The number of bytes that the standby has not received yet; null if unknown.</param>
/// <param name="SilentFor">The time since the standby last received data from the active region; null if unknown.</param>
public sealed record RegionReport(
    string Name, bool IsActive, string? Head, int Servers, int ServersReached, int SentinelsMonitoring, bool IsInSync, long? LagBytes,
    TimeSpan? SilentFor);

/// <summary>Describes a completed switch or promotion. Immutable.</summary>
/// <param name="Region">The new active region.</param>
/// <param name="Epoch">The region's new epoch.</param>
/// <param name="Primary">The server that now accepts writes.</param>
/// <param name="Held">The time during which neither region accepted writes because of the operation.</param>
/// <param name="Duration">The duration of the operation.</param>
public sealed record RegionPromotionResult(string Region, long Epoch, EndPoint Primary, TimeSpan Held, TimeSpan Duration);

/// <summary>Describes a completed failback. Immutable.</summary>
/// <param name="Region">The region that is a standby again.</param>
/// <param name="Writes">The number of writes in the file.</param>
/// <param name="IsExact">
/// Whether the file contains only writes that the active region does not have, apart from a few of the last
/// <see cref="RegionOptions.Interval"/>. If false, the last replicated write was not found, so the file contains every write of the
/// append-only file.
/// </param>
/// <param name="File">The path of the file.</param>
public sealed record RegionFailbackResult(string Region, int Writes, bool IsExact, string File);

/// <summary>Describes a completed restore. Immutable.</summary>
/// <param name="Region">The active region.</param>
/// <param name="Epoch">The region's epoch.</param>
/// <param name="Keys">The number of restored keys.</param>
/// <param name="Replicas">The number of replicas that have acknowledged the keys, including the standby's main replica.</param>
/// <param name="Duration">The duration of the restore. Services could not write during this time.</param>
internal sealed record RegionRestoreResult(string Region, long Epoch, long Keys, int Replicas, TimeSpan Duration);

/// <summary>Describes the progress of a backup in bytes, or of a restore in keys. Immutable.</summary>
/// <param name="Done">The number of bytes or keys processed so far.</param>
/// <param name="Total">The total number of bytes or keys.</param>
internal sealed record RegionProgress(long Done, long Total);
