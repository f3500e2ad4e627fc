using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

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
/// An agent changes only the servers and Sentinels of its own region. The standby's agent also creates a user for replication on the
/// active region's primary.
/// </para>
/// </remarks>
internal sealed class RegionAgent : IHostedService, IAsyncDisposable
{
    private static readonly TimeSpan s_maxClockLag = TimeSpan.FromSeconds(1);

    // While both regions start, the witnesses connect one by one, and both agents try to store the first record.
    private static readonly TimeSpan s_startPeriod = TimeSpan.FromSeconds(15);

    private readonly RegionOptions _options;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly RegionStandby _standby;
    private readonly ReplicationLag _lag;
    private readonly RegionAgentProgress _progress;
    private readonly BackgroundWork _running;
    private RegionLease? _lease;

    // The epoch whose switch or promotion is unfinished, and the time at which the agent noticed this.
    private (long Epoch, long Since)? _unfinished;

    // The server whose settings the agent has restored after an interrupted switch.
    private NodeLink? _restoredServer;

    // The time at which the primary of the active region last responded.
    private long _lastSeen;

    private long _startedAt;
    private string? _lastProblem;

    // True if a server has rejected a command in the last check.
    private bool _wasRejected;

    /// <summary>Initializes a new instance of the <see cref="RegionAgent"/> class. The agent does nothing until it is started.</summary>
    /// <param name="options">The options, with both regions and the witnesses. Do not change the options later.</param>
    /// <param name="clock">The clock that measures lease times; null for the system clock.</param>
    /// <param name="logger">The logger; null to log nothing.</param>
    /// <exception cref="ArgumentException">An option is invalid. The message names it.</exception>
    public RegionAgent(RegionOptions options, TimeProvider? clock = null, ILogger<RegionAgent>? logger = null)
    {
        _clock = clock ?? TimeProvider.System;
        _logger = logger ?? NullLogger<RegionAgent>.Instance;
        Operator = new RegionOperator(options, _clock, _logger);
        _options = options;
        _lag = new ReplicationLag(options.Name);
        _progress = new RegionAgentProgress(options, _clock);
        _running = new(this, RunAsync);
        _standby = Operator.StandbyOf(options.Name);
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
    public string? Attention { get; private set; }

    /// <inheritdoc cref="RegionAgentProgress.Problem"/>
    public string? Problem => _progress.Problem;

    /// <summary>Gets the standby's last measured replication lag in bytes; null if the region is not a standby.</summary>
    public long? LagBytes => _lag.Bytes;

    /// <summary>Gets the standby's replication lag in time; null if the region is not a standby or has not caught up yet.</summary>
    public TimeSpan? Lag => LagBytes is null ? null : _lag.Time;

    internal RegionOperator Operator { get; }

    private RegionWitnesses Witnesses => Operator.Witnesses;

    private RegionPromotion Promotion => Operator.Promotion(_options.Name);

    private RegionServers Own => Operator.Servers(_options.Name);

    private RegionServers Other => Operator.Other(_options.Name);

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
        await Operator.DisposeAsync().ConfigureAwait(false);
    }

    private Task RunAsync(CancellationToken stopping)
    {
        _startedAt = _clock.GetTimestamp();
        var managing = Loop.KeepRunningAsync(
            _options.Interval,
            _clock,
            () => TryManageAsync(stopping),
            e => Report($"cannot manage the region: {e.Message}"),
            stopping);

        // This loop waits for all witnesses, so a slow one would delay the renewals of the other loop.
        var admitting = Loop.EveryAsync(
            _options.LeaseTtl / 4,
            _clock,
            () => AdmitWitnessesAsync(stopping),
            e => _logger.LogDebug(e, "Could not restore the record on the witnesses that have lost their data."),
            stopping,
            startNow: true);
        return Task.WhenAll(managing, admitting);
    }

    private async Task AdmitWitnessesAsync(CancellationToken stopping)
    {
        RegionMetrics.MissingWitnesses.Record(Witnesses.Count - Witnesses.Ready, RegionMetrics.Of(_options.Name));
        foreach (var witness in await Witnesses.AdmitAsync(stopping).ConfigureAwait(false))
        {
            _logger.LogWarning("The witness {Witness} was empty. It now has the record and votes.", witness);
        }
    }

    private async Task TryManageAsync(CancellationToken stopping)
    {
        await RequireAccessAsync(stopping).ConfigureAwait(false);

        // This lease is shorter than the region's lease. If this agent dies, another one can take over before the region's lease
        // expires.
        var ttl = _options.LeaseTtl * 0.4;
        var agentLease = await Witnesses.TryLockAsync($"region-agent:{_options.Name}", ttl, _options.LeaseTtl, stopping)
            .ConfigureAwait(false);
        if (agentLease is not null)
        {
            await using var leaseScope = agentLease.ConfigureAwait(false);
            await ManageAsync(agentLease, stopping).ConfigureAwait(false);
            return;
        }

        // Otherwise, a wrong password would show only when this agent has to take over.
        await Witnesses.ReadAsync(stopping).ConfigureAwait(false);
        _progress.Record(null);
    }

    /// <summary>Throws an exception if this agent must leave the region to one that can reach its servers.</summary>
    private async Task RequireAccessAsync(CancellationToken stopping)
    {
        var nodes = await Own.ReadAsync(stopping).ConfigureAwait(false);
        if (nodes.Servers.Count == 0)
        {
            throw new RegionException("no server in the region responds");
        }

        var reachingMore = nodes.Sentinels
            .Count(sentinel => sentinel.ReachesPrimary && !nodes.Servers.Any(s => s.Link.Node.Equals(sentinel.Primary)));
        if (reachingMore > nodes.Sentinels.Length / 2)
        {
            throw new RegionException("the primary responds to the Sentinels, but not to this agent");
        }
    }

    private async Task ManageAsync(ILease agentLease, CancellationToken stopping)
    {
        _logger.LogInformation("This agent now manages region {Region}.", _options.Name);
        IsWorking = true;
        _unfinished = null;
        _restoredServer = null;
        _lastSeen = _clock.GetTimestamp();
        try
        {
            using var timer = new PeriodicTimer(_options.Interval, _clock);
            do
            {
                try
                {
                    await ReconcileAsync(agentLease, stopping).ConfigureAwait(false);
                    _wasRejected = false;
                    Report(null);
                }
                catch (Exception e) when (!stopping.IsCancellationRequested)
                {
                    // The next attempt may succeed, so the agent continues as long as it reaches the servers.
                    _wasRejected = e is RedisServerException;
                    Report(e.Message);
                    if (!IsActive)
                    {
                        await RequireAccessAsync(stopping).ConfigureAwait(false);
                    }
                }
            }
            while (agentLease.IsHeld && await timer.WaitForNextTickAsync(stopping).ConfigureAwait(false));
        }
        finally
        {
            IsWorking = false;
            Attention = null;
            _lease = null;
        }
    }

    private async Task ReconcileAsync(ILease agentLease, CancellationToken cancellationToken)
    {
        var record = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (record.Last is not { } last)
        {
            await InitializeWitnessesAsync(record, cancellationToken).ConfigureAwait(false);
        }
        else if (last.Region == _options.Name)
        {
            _lag.Bytes = null;
            await ReconcileActiveAsync(record, last, agentLease, cancellationToken).ConfigureAwait(false);
        }
        else
        {
            _lease = null;
            await ReconcileStandbyAsync(record, last, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Records the initial region at the first start. If all witnesses have lost their data, the servers show which region was last active.
    /// </summary>
    private async Task InitializeWitnessesAsync(WitnessRecord empty, CancellationToken cancellationToken)
    {
        var ownServers = await Own.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var otherServers = await Other.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var servers = ownServers.Concat(otherServers).ToList();
        if (servers.Count < Own.Servers.Count + Other.Servers.Count)
        {
            throw new RegionException(
                "the witnesses are empty, and only all servers of both regions can show which region was last active");
        }

        var newest = servers.Select(s => s.Stamp).MaxBy(stamp => (stamp.Epoch, stamp.Time))!;
        if (newest.Epoch > 0)
        {
            Witnesses.RequireForgottenLeaseExpired(empty);
        }

        var permit = newest.Epoch == 0 ? new WritePermit(_options.Initial, 0) : newest.Permit;
        await Witnesses.InitializeAsync(permit, newest, empty.EmptyFor, cancellationToken).ConfigureAwait(false);
    }

    private async Task ReconcileActiveAsync(
        WitnessRecord record,
        WritePermit last,
        ILease agentLease,
        CancellationToken cancellationToken)
    {
        var nodes = await Own.ReadAsync(cancellationToken).ConfigureAwait(false);

        // Without Sentinels, no failover would ever start, so the agent chooses the primary.
        var server = nodes.IsUnmonitored ? Own.HeadOf(nodes.Servers) : nodes.Primary;
        if (server is not null)
        {
            _lastSeen = _clock.GetTimestamp();
        }
        else if (_clock.GetElapsedTime(_lastSeen) > MaxTimeWithoutPrimary(nodes))
        {
            // Stops renewing the lease, so that the other region can be promoted. Does not release the lease, because a frozen server may
            // still have a write permit that is valid until the lease expires.
            _lease = null;
            throw new RegionException("no primary in the region responds, so its lease is not renewed");
        }

        if (_wasRejected && server is { IsPrimary: true })
        {
            // Lets the lease expire while the primary rejects its permit, so that the other region can be promoted.
            await WritePermitIssuer.ProbeAsync(server, cancellationToken).ConfigureAwait(false);
        }

        if (server is not null && server.IsPrimaryOf(record))
        {
            _unfinished = null;
            Attention = null;
            await KeepPermittedAsync(record, server, nodes, cancellationToken).ConfigureAwait(false);
        }
        else if (server is null || MayOperationBeRunning(server, last))
        {
            _progress.Record("the region has no primary that may get the write permit");
            await RenewAsync(record, record.Stamp, cancellationToken).ConfigureAwait(false);
        }
        else
        {
            await ActivateAsync(record, server, agentLease, cancellationToken).ConfigureAwait(false);
        }
    }

    private TimeSpan MaxTimeWithoutPrimary(RegionNodes nodes)
    {
        if (nodes.Servers.Count == 0)
        {
            return _options.PromoteAfter;
        }

        // Leaves time for two attempts at a failover. Sentinel starts the second one after twice the timeout.
        return _options.PromoteAfter + _options.DownAfter + (3 * _options.FailoverTimeout);
    }

    /// <summary>
    /// Returns true while the agent leaves time for an operator's switch or promotion to finish. To overtake it would be
    /// safe, but would make it fail.
    /// </summary>
    private bool MayOperationBeRunning(ServerState server, WritePermit last)
    {
        if (server.IsPrimary && !server.Stamp.IsClosed && server.Epoch == last.Epoch)
        {
            return false;
        }

        if (_unfinished?.Epoch != last.Epoch)
        {
            _unfinished = (last.Epoch, _clock.GetTimestamp());
        }

        return _clock.GetElapsedTime(_unfinished.Value.Since) < _options.MaxPause;
    }

    /// <summary>Checks the data of a new primary, and grants its first permit under a new epoch.</summary>
    private async Task ActivateAsync(
        WitnessRecord record,
        ServerState server,
        ILease agentLease,
        CancellationToken cancellationToken)
    {
        try
        {
            await Promotion.RequireDataAsync(server, record.Stamp, cancellationToken).ConfigureAwait(false);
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
        var operation = new RegionOperation(agentLease, activity: null, Operator.StepDone);
        await Promotion.PromoteAsync(server, lease, operation, cancellationToken).ConfigureAwait(false);
        await Promotion.FinishAsync(server.Link, lease, operation, cancellationToken).ConfigureAwait(false);
    }

    private async Task KeepPermittedAsync(
        WitnessRecord record,
        ServerState primary,
        RegionNodes nodes,
        CancellationToken cancellationToken)
    {
        // A promotion that was abandoned may have ended the epoch.
        var lease = await RenewAsync(record, primary.Stamp, cancellationToken).ConfigureAwait(false)
            ?? await AcquireAsync(record, primary.Stamp, cancellationToken).ConfigureAwait(false);
        await Operator.Permits.GrantAsync(primary, lease, cancellationToken).ConfigureAwait(false);
        if (primary.HandOver?.Epoch == lease.Epoch)
        {
            // During a planned switch, the Sentinels must not monitor the primary.
            _restoredServer = null;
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
            await Promotion.MonitorAsync(primary.Link, cancellationToken).ConfigureAwait(false);
        }

        await Promotion.JoinAsync(primary.Link, primary.Epoch, nodes, cancellationToken).ConfigureAwait(false);
        _progress.Record(FindActiveProblem(nodes));
    }

    private static string? FindActiveProblem(RegionNodes nodes)
    {
        var idle = nodes.Sentinels.FirstOrDefault(s => s.IsIdle);
        return idle is null ? null : $"the Sentinel {idle.Link.Name} does not monitor the region";
    }

    private string? FindStandbyProblem(ServerState? primary, IReadOnlyList<ServerState> servers, WitnessRecord record)
    {
        var head = Own.HeadOf(servers)!;
        if (primary is null)
        {
            return $"region '{Other.Name}' has no primary with a write permit that can be reached";
        }

        if (!head.Info.IsLinked || !Own.ReplicatesFromOtherRegion(head))
        {
            return $"{head.Link.Name} does not replicate from {primary.Link.Name}";
        }

        // The current permit expires within LeaseTtl. Any further time would delay a promotion.
        var clockLag = record.TimeUntilExpiry(head.Time) - _options.LeaseTtl;
        if (clockLag > s_maxClockLag)
        {
            return $"the clock of {head.Link.Name} is {clockLag.TotalSeconds:0} s behind that of the active region";
        }

        return Attention ?? _standby.FindSyncProblem(servers, record);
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

    private async Task<RegionLease?> RenewAsync(
        WitnessRecord record,
        RegionStamp stamp,
        CancellationToken cancellationToken)
    {
        var permit = record.Last!.Value;
        if (_lease is { } held
            && held.Permit == permit
            && record.Stamp.Epoch == stamp.Epoch
            && _clock.GetElapsedTime(_clock.GetTimestamp(), held.ValidUntil) > _options.LeaseTtl * 0.8)
        {
            return held;
        }

        _lease = await Witnesses.LeaseAsync(permit, stamp, cancellationToken).ConfigureAwait(false);
        return _lease;
    }

    private async Task<RegionLease> AcquireAsync(
        WitnessRecord record,
        RegionStamp stamp,
        CancellationToken cancellationToken)
    {
        _lease = await Witnesses.AcquireAsync(_options.Name, record, stamp, cancellationToken).ConfigureAwait(false)
            ?? throw new RegionException("the witnesses did not grant a new epoch");
        _logger.LogInformation("Region {Region} has acquired the lease, epoch {Epoch}.", _lease.Region, _lease.Epoch);
        return _lease;
    }

    private async Task ReconcileStandbyAsync(
        WitnessRecord record,
        WritePermit active,
        CancellationToken cancellationToken)
    {
        var started = _clock.GetTimestamp();
        var measuredAt = Stopwatch.GetTimestamp();
        var found = await Other.FindPrimaryAsync(cancellationToken).ConfigureAwait(false);

        // A primary whose data has not been checked counts as unavailable.
        var primary = found?.IsPrimaryOf(record) == true ? found : null;
        if (primary is not null)
        {
            _lastSeen = started;
        }

        var servers = await _standby.ReconcileAsync(primary, active.Epoch, IsStillStandbyAsync, cancellationToken)
            .ConfigureAwait(false);
        Attention = _standby.Attention;
        var head = Own.HeadOf(servers) ?? throw new RegionException("no server in the region responds");
        await RestoreSettingsAsync(head.Link, cancellationToken).ConfigureAwait(false);
        if (head is { IsPrimary: true, IsEmpty: false } && head.Epoch < active.Epoch)
        {
            await AnnounceAsync(head.Link, active, cancellationToken).ConfigureAwait(false);
        }

        _lag.Record(measuredAt, primary, head);
        _progress.Record(FindStandbyProblem(primary, servers, record));
        if (_options.PromoteAutomatically && primary is null && record.Holder is null)
        {
            await PromoteIfLostAsync(servers, record, cancellationToken).ConfigureAwait(false);
        }

        async Task<bool> IsStillStandbyAsync()
        {
            var (last, _) = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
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

    /// <summary>
    /// Promotes the standby if the active region has not responded for long enough. If the standby is not in sync, an
    /// operator must decide whether to accept the lost writes.
    /// </summary>
    private async Task PromoteIfLostAsync(
        IReadOnlyList<ServerState> servers,
        WitnessRecord record,
        CancellationToken cancellationToken)
    {
        var unavailableFor = _clock.GetElapsedTime(_lastSeen);
        if (unavailableFor < _options.PromoteAfter)
        {
            return;
        }

        if (_standby.FindSyncProblem(servers, record) is { } problem)
        {
            Attention = $"The active region is lost, but this region is not in sync: {problem}. "
                + "An operator must promote it.";
            throw new RegionException(Attention);
        }

        _logger.LogWarning(
            "Region {Active} is lost: its lease has expired, and it did not respond for {Elapsed:0.0} s.",
            record.Last?.Region,
            unavailableFor.TotalSeconds);
        var result = await Operator.PromoteAsync(_options.Name, acceptLoss: false, cancellationToken)
            .ConfigureAwait(false);
        _logger.LogWarning("Region {Region} is now active, epoch {Epoch}.", result.Region, result.Epoch);
    }

    /// <summary>Logs a new problem once, instead of at every check.</summary>
    private void Report(string? problem)
    {
        if (problem is not null)
        {
            _progress.Record(problem);
        }

        if (problem is not null && _clock.GetElapsedTime(_startedAt) < s_startPeriod)
        {
            _logger.LogDebug("The agent for region {Region} is starting: {Problem}", _options.Name, problem);
            return;
        }

        // Ignores digits, because the numbers in a message can change while the problem stays the same.
        var kind = problem is null ? null : string.Concat(problem.Where(c => !char.IsAsciiDigit(c)));
        if (kind is not null && kind != _lastProblem)
        {
            _logger.LogWarning("The agent for region {Region} reports a problem: {Problem}", _options.Name, problem);
        }

        _lastProblem = kind;
    }
}
