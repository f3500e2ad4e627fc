using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Regions;

/// <summary>
/// Manages one region. In the active region, the agent renews the lease with the witnesses and grants the write permit to the current
/// primary, even after a failover. In the standby, it keeps the servers replicating from the active region and measures the lag. With
/// <see cref="RegionOptions.PromoteAutomatically"/>, it also promotes the standby if the active region is lost.
/// </summary>
/// <remarks>
/// <para>
/// Run two agents in each region. If the working agent dies, the other one takes over within 40% of <see cref="RegionOptions.LeaseTtl"/>,
/// before the write permit expires. Agents store no state: a new agent reads the current state from the witnesses, servers and Sentinels.
/// </para>
/// <para>
/// An agent changes only the servers and Sentinels of its own region, with one exception. If a failover in the active region loses writes
/// that the standby still has, the standby's agent replays them in the active region.
/// </para>
/// </remarks>
internal sealed class RegionAgent : IHostedService, IAsyncDisposable
{
    private readonly RegionOptions _options;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly PermitWriter _permits;
    private readonly RegionOperator _operator;
    private readonly RegionStandby _standby;
    private readonly ReplicationLag _lag = new();
    private readonly BackgroundWork _running;
    private RegionLease? _lease;

    // The primary for which the agent has checked the Sentinels and replicas.
    private NodeLink? _configuredPrimary;

    // The server whose settings the agent has restored after an interrupted switch.
    private NodeLink? _restoredServer;

    private string? _lagReplicationId;

    // The time at which a server of the active region last responded.
    private long _lastSeen;

    private string? _lastProblem;

    /// <summary>Initializes a new instance of the <see cref="RegionAgent"/> class. The agent does nothing until it is started.</summary>
    /// <param name="options">The options, with both regions and the witnesses. Do not change the options later.</param>
    /// <param name="clock">The clock that measures lease times; null for the system clock.</param>
    /// <param name="logger">The logger; null to log nothing.</param>
    /// <exception cref="ArgumentException">An option is invalid. The message names it.</exception>
    public RegionAgent(RegionOptions options, TimeProvider? clock = null, ILogger<RegionAgent>? logger = null)
    {
        _clock = clock ?? TimeProvider.System;
        _logger = logger ?? NullLogger<RegionAgent>.Instance;
        _operator = new RegionOperator(options, _clock, _logger);
        _options = options;
        _permits = new PermitWriter(_clock);
        _running = new(this, RunAsync);
        _standby = _operator.StandbyOf(options.Name);
        _lastSeen = _clock.GetTimestamp();
    }

    /// <summary>
    /// Gets a value indicating whether this agent manages the region. If false, it waits to take over from another agent.
    /// </summary>
    public bool IsWorking { get; private set; }

    /// <summary>Gets a value indicating whether the region is active and this agent holds its lease.</summary>
    public bool IsActive => _lease is { } lease && _clock.GetTimestamp() < lease.ValidUntil;

    /// <summary>
    /// Gets a problem that an operator must solve; null if there is none. For example, a lost region may have returned with writes that the
    /// active region does not have.
    /// </summary>
    public string? Attention => _standby.Attention;

    /// <summary>Gets the standby's last measured replication lag in bytes; null if the region is not a standby.</summary>
    public long? LagBytes { get; private set; }

    /// <summary>Gets the standby's replication lag in time; null if the region is not a standby or has not caught up yet.</summary>
    public TimeSpan? Lag => LagBytes is null ? null : _lag.Time;

    internal RegionOperator Operator => _operator;

    private RegionWitnesses Witnesses => _operator.Witnesses;

    private RegionPromotion Promotion => _operator.Promotion(_options.Name);

    private RegionServers Own => _operator.Servers(_options.Name);

    private RegionServers Other => _operator.Other(_options.Name);

    /// <inheritdoc/>
    public Task StartAsync(CancellationToken cancellationToken)
    {
        _running.Start();
        return Task.CompletedTask;
    }

    /// <summary>Stops the agent, so that another one can take over immediately. The region keeps its role.</summary>
    /// <inheritdoc/>
    public async Task StopAsync(CancellationToken cancellationToken)
        => await _running.DisposeAsync().AsTask().WaitAsync(cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    /// <summary>Stops the agent and closes all connections.</summary>
    public async ValueTask DisposeAsync()
    {
        await _running.DisposeAsync().ConfigureAwait(false);
        await _operator.DisposeAsync().ConfigureAwait(false);
    }

    private Task RunAsync(CancellationToken stopping)
        => Loop.KeepRunningAsync(
            _options.Interval,
            _clock,
            () => TryManageAsync(stopping),
            e => Report($"cannot manage the region: {e.Message}"),
            stopping);

    private async Task TryManageAsync(CancellationToken stopping)
    {
        // This lease is shorter than the region's lease. If this agent dies, another one can take over before the region's lease
        // expires.
        var ttl = _options.LeaseTtl * 0.4;
        var agentLease = await Witnesses.TryLockAsync($"region-agent:{_options.Name}", ttl, _options.LeaseTtl, stopping)
            .ConfigureAwait(false);
        if (agentLease is not null)
        {
            await using var leaseScope = agentLease.ConfigureAwait(false);
            await ManageAsync(agentLease, stopping).ConfigureAwait(false);
        }
    }

    private async Task ManageAsync(ILease agentLease, CancellationToken stopping)
    {
        _logger.LogInformation("This agent now manages region {Region}.", _options.Name);
        IsWorking = true;
        _configuredPrimary = null;
        _restoredServer = null;
        _lastSeen = _clock.GetTimestamp();
        try
        {
            using var timer = new PeriodicTimer(_options.Interval, _clock);
            do
            {
                try
                {
                    await ReconcileAsync(stopping).ConfigureAwait(false);
                    Report(null);
                }
                catch (Exception e) when (!stopping.IsCancellationRequested)
                {
                    // The next attempt may succeed, so the agent continues after every error.
                    Report(e.Message);
                }
            }
            while (agentLease.IsHeld && await timer.WaitForNextTickAsync(stopping).ConfigureAwait(false));
        }
        finally
        {
            IsWorking = false;
            _lease = null;
        }
    }

    private async Task ReconcileAsync(CancellationToken cancellationToken)
    {
        var (last, holder) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (last is null)
        {
            await AcquireFirstLeaseAsync(cancellationToken).ConfigureAwait(false);
        }
        else if (last.Value.Region == _options.Name)
        {
            LagBytes = null;
            await ReconcileActiveAsync(last.Value, cancellationToken).ConfigureAwait(false);
        }
        else
        {
            _lease = null;
            _configuredPrimary = null;
            await ReconcileStandbyAsync(last.Value, holder, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Acquires the region's first lease if the witnesses do not know an active region. Normally, only the initial region does this. If the
    /// witnesses have lost their data, the servers show which region was last active, and only that region acquires the lease.
    /// </summary>
    private async Task AcquireFirstLeaseAsync(CancellationToken cancellationToken)
    {
        if (await Own.FindPrimaryAsync(cancellationToken).ConfigureAwait(false) is not { } primary)
        {
            return;
        }

        var ownServers = await Own.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var otherServers = await Other.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var newest = ownServers.Concat(otherServers).Select(s => s.Last).MaxBy(permit => permit?.Epoch ?? 0);

        var isFirstStart = newest is null && _options.Initial == _options.Name;
        var wasLastActive = newest == primary.Last && newest?.Region == _options.Name;
        if (isFirstStart || wasLastActive)
        {
            await AcquireAsync(newest?.Epoch ?? 0, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task ReconcileActiveAsync(RegionPermit last, CancellationToken cancellationToken)
    {
        var readingSentinels = Own.ReadSentinelsAsync(cancellationToken);
        var servers = await Own.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        if (servers.Count > 0)
        {
            _lastSeen = _clock.GetTimestamp();
        }
        else if (_clock.GetElapsedTime(_lastSeen) > _options.PromoteAfter)
        {
            // Stops renewing the lease, so that the other region can be promoted. Does not release the lease, because a frozen server may
            // still have a write permit that is valid until the lease expires.
            _lease = null;
            throw new RegionException("no server in the region responds, so its lease is not renewed");
        }

        if (await RenewAsync(last, cancellationToken).ConfigureAwait(false) is not { } lease)
        {
            return;
        }

        var sentinels = await readingSentinels.ConfigureAwait(false);
        if (RegionServers.PrimaryOf(servers, sentinels) is not { } primary)
        {
            _configuredPrimary = null;
            if (sentinels.Count(s => s.IsIdle) > sentinels.Length / 2 && servers.Count > 0)
            {
                // An earlier promotion stopped before its Sentinels monitored the primary. This call completes the promotion, because the
                // Sentinels would never start a failover otherwise.
                await Promotion.RunAsync(lease, cancellationToken).ConfigureAwait(false);
            }

            return;
        }

        var newer = await _permits.GrantAsync(primary.Link, lease.Permit, lease.ValidUntil, cancellationToken)
            .ConfigureAwait(false);
        if (newer is not null)
        {
            throw new RegionException(
                $"{primary.Link.Name} already has the write permit '{newer}', newer than epoch {lease.Epoch}");
        }

        if (primary.HandOver?.Epoch == lease.Epoch)
        {
            // During a planned switch, the Sentinels must not monitor the primary.
            _restoredServer = null;
            return;
        }

        await RestoreSettingsAsync(primary.Link, cancellationToken).ConfigureAwait(false);
        await ConfigureFailoverAsync(primary.Link, servers, sentinels, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Makes sure that the Sentinels monitor the primary, and can promote the other servers.</summary>
    private async Task ConfigureFailoverAsync(
        NodeLink primary,
        IReadOnlyList<ServerState> servers,
        SentinelState[] sentinels,
        CancellationToken cancellationToken)
    {
        var hasIdleSentinel = sentinels.Any(s => s.IsIdle);
        if (primary == _configuredPrimary && !hasIdleSentinel)
        {
            return;
        }

        if (_configuredPrimary is not null && sentinels.Any(s => s.Primary is not null))
        {
            await Promotion.MonitorAsync(primary, cancellationToken).ConfigureAwait(false);
        }
        else if (!await CanFailOverAsync(primary, servers, cancellationToken).ConfigureAwait(false) || hasIdleSentinel)
        {
            // At its first check, the agent completes a promotion that an earlier agent has left unfinished.
            await Promotion.FinishAsync(primary, activity: null, cancellationToken).ConfigureAwait(false);
        }

        _configuredPrimary = primary;
    }

    /// <summary>Cleans up after an interrupted switch, once for each server.</summary>
    private async Task RestoreSettingsAsync(NodeLink server, CancellationToken cancellationToken)
    {
        if (server != _restoredServer
            && await RegionSwitch.TryRestoreSettingsAsync(server, cancellationToken).ConfigureAwait(false))
        {
            _restoredServer = server;
        }
    }

    /// <summary>Returns true if all replicas replicate from the primary, and all servers may be promoted.</summary>
    private static async Task<bool> CanFailOverAsync(
        NodeLink primary,
        IReadOnlyList<ServerState> servers,
        CancellationToken cancellationToken)
    {
        var queries = servers.Select(s => s.Link.TryAsync(cancellationToken, ["CONFIG", "GET", "replica-priority"]));
        var priorities = await Task.WhenAll(queries).ConfigureAwait(false);
        return priorities.All(reply => reply is [object?[] and [_, string and not "0"]])
            && servers.All(s => s.IsPrimary || primary.Node.Equals(s.Primary));
    }

    private async Task<RegionLease?> RenewAsync(RegionPermit last, CancellationToken cancellationToken)
    {
        if (_lease is { } held
            && held.Epoch == last.Epoch
            && _clock.GetElapsedTime(_clock.GetTimestamp(), held.ValidUntil) > _options.LeaseTtl * 0.8)
        {
            return held;
        }

        try
        {
            var renewed = await Witnesses.RenewAsync(last.Region, last.Epoch, cancellationToken).ConfigureAwait(false);
            _lease = renewed ?? await AcquireAsync(last.Epoch, cancellationToken).ConfigureAwait(false);
            return _lease;
        }
        catch (NoQuorumException e)
        {
            // The region may use its current lease until it expires.
            Report(e.Message);
            return IsActive ? _lease : null;
        }
    }

    /// <summary>
    /// Acquires a new lease after the last one has expired. Returns null if the other region holds the lease or was promoted.
    /// </summary>
    private async Task<RegionLease?> AcquireAsync(long above, CancellationToken cancellationToken)
    {
        if (await Witnesses.AcquireAsync(_options.Name, above, cancellationToken).ConfigureAwait(false) is not { } lease)
        {
            return null;
        }

        // The other region may have been promoted and lost its lease again since the last check, so ask the witnesses once more.
        var (last, _) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (last is { } permit && permit.Region != _options.Name)
        {
            await Witnesses.ReleaseAsync(lease).ConfigureAwait(false);
            return null;
        }

        await Witnesses.WriteAsync(lease.Permit, cancellationToken).ConfigureAwait(false);
        _logger.LogInformation("Region {Region} has acquired the lease, epoch {Epoch}.", lease.Region, lease.Epoch);
        _lease = lease;
        return lease;
    }

    private async Task ReconcileStandbyAsync(RegionPermit active, string? holder, CancellationToken cancellationToken)
    {
        var started = _clock.GetTimestamp();
        var measuredAt = Stopwatch.GetTimestamp();
        var primary = await Other.FindPrimaryAsync(cancellationToken).ConfigureAwait(false);
        if (primary is not null)
        {
            _lastSeen = started;
        }

        var head = await _standby.ReconcileAsync(primary, active.Epoch, IsStillStandbyAsync, cancellationToken)
            .ConfigureAwait(false);
        if (head is null)
        {
            throw new RegionException("no server in the region responds");
        }

        await RestoreSettingsAsync(head.Link, cancellationToken).ConfigureAwait(false);
        if (head is { IsPrimary: true, IsEmpty: false } && head.Epoch < active.Epoch)
        {
            await AnnounceAsync(head.Link, active, cancellationToken).ConfigureAwait(false);
        }

        RecordLag(measuredAt, primary, head);
        if (_options.PromoteAutomatically && primary is null && holder is null)
        {
            await PromoteIfLostAsync(head, active, cancellationToken).ConfigureAwait(false);
        }

        async Task<bool> IsStillStandbyAsync()
        {
            var (last, _) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
            return last == active;
        }
    }

    private void RecordLag(long measuredAt, ServerState? primary, ServerState head)
    {
        var tag = RegionMetrics.Of(_options.Name);
        if (primary is not null && head.Info.Id == primary.Info.Id)
        {
            if (_lagReplicationId != primary.Info.Id)
            {
                _lag.Reset();
                _lagReplicationId = primary.Info.Id;
            }

            _lag.Record(measuredAt, primary.Info.Offset, head.Info.Offset);
            LagBytes = _lag.Bytes;
            RegionMetrics.LagBytes.Record(_lag.Bytes, tag);
        }

        LagBytes ??= 0;
        if (_lag.Time is { } lag)
        {
            RegionMetrics.Lag.Record(lag.TotalSeconds, tag);
        }
    }

    /// <summary>
    /// Stores the name of the active region on a former primary, where the services of its region can read it. This server does not
    /// replicate yet, so it would not receive the name otherwise. A failback does not count this key as a lost write.
    /// </summary>
    private static async Task AnnounceAsync(NodeLink former, RegionPermit active, CancellationToken cancellationToken)
    {
        var stored = await former.TryAsync(cancellationToken, ["GET", RegionPermit.ActiveKey]).ConfigureAwait(false);
        if (stored is not null && stored[0] as string != active.ToString())
        {
            // The command fails harmlessly if the server has become a replica, or if a failback has stopped its writes.
            await former.TryAsync(cancellationToken, ["SET", RegionPermit.ActiveKey, active]).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Promotes the standby if the active region has not responded for long enough. If the standby was disconnected for too long
    /// before that, an operator must decide whether to accept the lost writes.
    /// </summary>
    private async Task PromoteIfLostAsync(ServerState head, RegionPermit active, CancellationToken cancellationToken)
    {
        var unavailableFor = _clock.GetElapsedTime(_lastSeen);
        if (unavailableFor < _options.PromoteAfter)
        {
            return;
        }

        var maxSilence = _options.MaxSilence + _options.LeaseTtl + _options.PromoteAfter;
        var wasInSync = head.HasDataOf(active) && head.Info.SilentFor <= maxSilence;
        if (!wasInSync)
        {
            Report($"the active region is lost, but {head.Link.Name} was not in sync with it. "
                + "An operator must promote this region");
            return;
        }

        _logger.LogWarning(
            "Region {Active} is lost: its lease has expired, and it did not respond for {Elapsed:0.0} s.",
            active.Region,
            unavailableFor.TotalSeconds);
        var result = await _operator.PromoteAsync(_options.Name, acceptLoss: false, cancellationToken)
            .ConfigureAwait(false);
        _logger.LogWarning("Region {Region} is now active, epoch {Epoch}.", result.Region, result.Epoch);
    }

    /// <summary>Logs a new problem once, instead of at every check.</summary>
    private void Report(string? problem)
    {
        // Ignores digits, because the numbers in a message can change while the problem stays the same.
        var kind = problem is null ? null : string.Concat(problem.Where(c => !char.IsAsciiDigit(c)));
        if (kind is not null && kind != _lastProblem)
        {
            _logger.LogWarning("The agent for region {Region} reports a problem: {Problem}", _options.Name, problem);
        }

        _lastProblem = kind;
    }
}
