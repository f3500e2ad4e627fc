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
    private NodeLink? _primary;
    private NodeLink? _tidied;
    private string? _lagOf;
    private long _lastSeen;
    private string? _trouble;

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
        => await _running.DisposeAsync().AsTask().WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    /// <summary>Stops the agent and closes all connections.</summary>
    public async ValueTask DisposeAsync()
    {
        await _running.DisposeAsync().ConfigureAwait(false);
        await _operator.DisposeAsync().ConfigureAwait(false);
    }

    private Task RunAsync(CancellationToken stopping) => Loop.KeepRunningAsync(_options.Interval, _clock, async () =>
    {
        // This lease is shorter than the region's lease. If this agent dies, another one can take over before the region's lease
        // expires.
        var work = await _operator.Witnesses.TryWorkAsync(
            $"region-agent:{_options.Name}", _options.LeaseTtl * 0.4, _options.LeaseTtl, stopping).ConfigureAwait(false);
        if (work is not null)
        {
            await using var workScope = work.ConfigureAwait(false);
            await WorkAsync(work, stopping).ConfigureAwait(false);
        }
    }, e => Report($"cannot manage the region: {e.Message}"), stopping);

    private async Task WorkAsync(ILease work, CancellationToken stopping)
    {
        _logger.LogInformation("This agent now manages region {Region}.", _options.Name);
        IsWorking = true;
        _primary = null;
        _tidied = null;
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
            while (work.IsHeld && await timer.WaitForNextTickAsync(stopping).ConfigureAwait(false));
        }
        finally
        {
            IsWorking = false;
            _lease = null;
        }
    }

    private async Task ReconcileAsync(CancellationToken cancellationToken)
    {
        var (last, holder) = await _operator.Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (last is null)
        {
            await BeginAsync(cancellationToken).ConfigureAwait(false);
        }
        else if (last.Value.Region == _options.Name)
        {
            LagBytes = null;
            await TendActiveAsync(last.Value, cancellationToken).ConfigureAwait(false);
        }
        else
        {
            _lease = null;
            _primary = null;
            await TendStandbyAsync(last.Value, holder, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Acquires the region's first lease if the witnesses do not know an active region. Normally, only the initial region does this. If the
    /// witnesses have lost their data, the servers show which region was last active, and only that region acquires the lease.
    /// </summary>
    private async Task BeginAsync(CancellationToken cancellationToken)
    {
        if (await Own.FindPrimaryAsync(cancellationToken).ConfigureAwait(false) is not { } primary)
        {
            return;
        }
        var known = (await Own.LookAsync(cancellationToken).ConfigureAwait(false)).Concat(await Other.LookAsync(cancellationToken)
            .ConfigureAwait(false)).Select(s => s.Last)
            .MaxBy(l => l?.Epoch ?? 0);
        if (known is null ? _options.Initial == _options.Name : known == primary.Last && known.Value.Region == _options.Name)
        {
            await TakeAsync(known?.Epoch ?? 0, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task TendActiveAsync(RegionPermit last, CancellationToken cancellationToken)
    {
        var sentinels = Own.LookAtSentinelsAsync(cancellationToken);
        var servers = await Own.LookAsync(cancellationToken).ConfigureAwait(false);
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
        var primary = RegionServers.PrimaryOf(servers, await sentinels.ConfigureAwait(false));
        if (primary is null)
        {
            _primary = null;
            if (sentinels.Result.Count(s => s is { IsReached: true, Primary: null }) > Own.Sentinels.Count / 2 && servers.Count > 0)
            {
                // An earlier promotion stopped before its Sentinels monitored the primary. This call completes the promotion, because the
                // Sentinels would never start a failover otherwise.
                await _operator.Promotion(_options.Name).RunAsync(lease, activity: null, cancellationToken).ConfigureAwait(false);
            }
            return;
        }
        if (await _permits.GrantAsync(primary.Link, new RegionPermit(lease.Region, lease.Epoch), lease.ValidUntil, cancellationToken)
            .ConfigureAwait(false)
            is { } newer)
        {
            throw new RegionException($"{primary.Link.Name} already has the write permit '{newer}', newer than epoch {lease.Epoch}");
        }
        if (primary.HandOver is { } handOver && handOver.Epoch == lease.Epoch)
        {
            // During a planned switch, the Sentinels must not monitor the primary.
            _tidied = null;
            return;
        }
        await TidyAsync(primary.Link, cancellationToken).ConfigureAwait(false);
        if (!ReferenceEquals(_primary, primary.Link) || sentinels.Result.Any(s => s is { IsReached: true, Primary: null }))
        {
            if (_primary is null || sentinels.Result.All(s => s.Primary is null))
            {
                // At its first check, the agent completes a promotion that an earlier agent may have left unfinished.
                await FinishAsync(primary, servers, sentinels.Result, cancellationToken).ConfigureAwait(false);
            }
            else
            {
                await _operator.Promotion(_options.Name).MonitorAsync(primary.Link, cancellationToken).ConfigureAwait(false);
            }
            _primary = primary.Link;
        }
    }

    /// <summary>Cleans up after an interrupted switch, once for each server.</summary>
    private async Task TidyAsync(NodeLink server, CancellationToken cancellationToken)
    {
        if (!ReferenceEquals(_tidied, server) && await RegionSwitch.TidyAsync(server, cancellationToken).ConfigureAwait(false))
        {
            _tidied = server;
        }
    }

    /// <summary>Completes a promotion that an earlier agent did not finish.</summary>
    private async Task FinishAsync(ServerState primary, IReadOnlyList<ServerState> servers, SentinelState[] sentinels,
        CancellationToken cancellationToken)
    {
        var priorities = await Task.WhenAll(servers.Select(s => s.Link.TryAsync(cancellationToken, ["CONFIG", "GET", "replica-priority"])))
            .ConfigureAwait(false);
        var isPromotable = priorities.All(p => p?[0] is object?[] and [_, string priority] && priority != "0");
        var isFollowed = servers.All(s => s.IsPrimary || primary.Link.Node.Equals(s.Primary));
        if (!isPromotable || !isFollowed || sentinels.Any(s => s is { IsReached: true, Primary: null }))
        {
            await _operator.Promotion(_options.Name).FinishAsync(primary.Link, activity: null, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<RegionLease?> RenewAsync(RegionPermit last, CancellationToken cancellationToken)
    {
        if (_lease is { } held && held.Epoch == last.Epoch
            && _clock.GetElapsedTime(_clock.GetTimestamp(), held.ValidUntil) > _options.LeaseTtl * 0.8)
        {
            return held;
        }
        try
        {
            return _lease = await _operator.Witnesses.RenewAsync(last.Region, last.Epoch, cancellationToken).ConfigureAwait(false)
                ?? await TakeAsync(last.Epoch, cancellationToken).ConfigureAwait(false);
        }
        catch (NoQuorumException e)
        {
            // The region may use its current lease until it expires.
            Report(e.Message);
            return _lease is { } left && left.ValidUntil > _clock.GetTimestamp() ? left : null;
        }
    }

    /// <summary>
    /// Acquires a new lease after the last one has expired. Returns null if the other region holds the lease or was promoted.
    /// </summary>
    private async Task<RegionLease?> TakeAsync(long above, CancellationToken cancellationToken)
    {
        if (await _operator.Witnesses.AcquireAsync(_options.Name, above, cancellationToken).ConfigureAwait(false) is not { } lease)
        {
            return null;
        }
        // The other region may have been promoted and lost its lease again since the last check, so ask the witnesses once more.
        var (last, _) = await _operator.Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (last is { } permit && permit.Region != _options.Name)
        {
            await _operator.Witnesses.ReleaseAsync(lease).ConfigureAwait(false);
            return null;
        }
        await _operator.Witnesses.WriteAsync(new RegionPermit(lease.Region, lease.Epoch), cancellationToken).ConfigureAwait(false);
        _logger.LogInformation("Region {Region} has acquired the lease, epoch {Epoch}.", lease.Region, lease.Epoch);
        return _lease = lease;
    }

    private async Task TendStandbyAsync(RegionPermit active, string? holder, CancellationToken cancellationToken)
    {
        var seen = _clock.GetTimestamp();
        var at = Stopwatch.GetTimestamp();
        var primary = await Other.FindPrimaryAsync(cancellationToken).ConfigureAwait(false);
        if (primary is not null)
        {
            _lastSeen = seen;
        }
        var head = await _standby.ReconcileAsync(primary, active.Epoch,
            async () => (await _operator.Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false)).Last == active, cancellationToken)
                .ConfigureAwait(false);
        if (head is null)
        {
            throw new RegionException("no server in the region responds");
        }
        await TidyAsync(head.Link, cancellationToken).ConfigureAwait(false);
        if (head is { IsPrimary: true, IsEmpty: false } && (head.Last?.Epoch ?? 0) < active.Epoch)
        {
            await AnnounceAsync(head.Link, active, cancellationToken).ConfigureAwait(false);
        }
        if (primary is not null && head.Info.Id == primary.Info.Id)
        {
            if (_lagOf != primary.Info.Id)
            {
                _lag.Reset();
                _lagOf = primary.Info.Id;
            }
            _lag.Saw(at, primary.Info.Offset, head.Info.Offset);
            LagBytes = _lag.Bytes;
            RegionMetrics.LagBytes.Record(_lag.Bytes, RegionMetrics.Of(_options.Name));
        }
        LagBytes ??= 0;
        if (_lag.Time is { } behind)
        {
            RegionMetrics.Lag.Record(behind.TotalSeconds, RegionMetrics.Of(_options.Name));
        }
        if (_options.PromoteAutomatically && primary is null && holder is null
            && _clock.GetElapsedTime(_lastSeen) >= _options.PromoteAfter && MayPromote(head, active))
        {
            _logger.LogWarning("Region {Active} is lost: its lease has expired, and it did not respond for {Elapsed:0.0} s.", active.Region,
                _clock.GetElapsedTime(_lastSeen).TotalSeconds);
            var result = await _operator.PromoteAsync(_options.Name, acceptLoss: false, cancellationToken).ConfigureAwait(false);
            _logger.LogWarning("Region {Region} is now active, epoch {Epoch}.", result.Region, result.Epoch);
        }
    }

    /// <summary>
    /// Stores the name of the active region on a former primary, where the services of its region can read it. This server does not
    /// replicate yet, so it would not receive the name otherwise. A failback does not count this key as a lost write.
    /// </summary>
    private static async Task AnnounceAsync(NodeLink former, RegionPermit active, CancellationToken cancellationToken)
    {
        if (await former.TryAsync(cancellationToken, ["GET", RegionPermit.ActiveKey]).ConfigureAwait(false) is [var known]
            && known as string != active.ToString())
        {
            // The command fails harmlessly if the server has become a replica, or if a failback has stopped its writes.
            await former.TryAsync(cancellationToken, ["SET", RegionPermit.ActiveKey, active.ToString()]).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Returns false if the standby was disconnected for too long before the active region was lost. An operator must then decide whether
    /// to accept the lost writes.
    /// </summary>
    private bool MayPromote(ServerState head, RegionPermit active)
    {
        var may = RegionOperator.HasDataOf(head, active) && head.Info.SilentFor is { } silent
            && silent <= _options.MaxSilence + _options.LeaseTtl + _options.PromoteAfter;
        if (!may)
        {
            Report($"the active region is lost, but {head.Link.Name} was not in sync with it. An operator must promote this region");
        }
        return may;
    }

    /// <summary>Logs a new problem once, instead of at every check.</summary>
    private void Report(string? trouble)
    {
        // Ignores digits, because the numbers in a message can change while the problem stays the same.
        var kind = trouble is null ? null : string.Concat(trouble.Where(c => !char.IsAsciiDigit(c)));
        if (kind is not null && kind != _trouble)
        {
            _logger.LogWarning("The agent for region {Region} reports a problem: {Trouble}", _options.Name, trouble);
        }
        _trouble = kind;
    }
}
