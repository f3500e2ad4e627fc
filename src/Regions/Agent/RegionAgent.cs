using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>
/// Manages one region. At each check, the witnesses' record determines whether the agent works in the
/// <see cref="ActiveAgentRole"/> or in the <see cref="StandbyAgentRole"/>.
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
    // While both regions start, the witnesses connect one by one, and both agents try to store the first record.
    private static readonly TimeSpan s_startPeriod = TimeSpan.FromSeconds(15);

    private readonly RegionOptions _options;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly RegionStandby _standby;
    private readonly ReplicationLag _lag;
    private readonly RegionAgentProgress _progress;
    private readonly BackgroundWork _running;
    private AgentRole? _role;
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
        ArgumentNullException.ThrowIfNull(options);
        options.ValidateForAgent();
        _clock = clock ?? TimeProvider.System;
        _logger = logger ?? NullLogger<RegionAgent>.Instance;
        Operator = new RegionOperator(options, _clock, _logger);
        _options = options;
        _lag = new ReplicationLag(options.Name);
        _progress = new RegionAgentProgress(options, _clock);
        _running = new(this, RunAsync);
        _standby = Operator.StandbyOf(options.Name);
    }

    /// <summary>
    /// Gets a value indicating whether this agent manages the region. If false, it waits to take over from another agent.
    /// </summary>
    public bool IsWorking { get; private set; }

    /// <summary>Gets a value indicating whether the region is active and this agent holds its lease.</summary>
    public bool IsActive => _role is ActiveAgentRole { HoldsLease: true };

    /// <summary>
    /// Gets a problem that an operator must solve; null if there is none. For example, a lost region may have returned with writes that the
    /// active region does not have.
    /// </summary>
    public string? Attention => _role?.Attention;

    /// <inheritdoc cref="RegionAgentProgress.Problem"/>
    public string? Problem => _progress.Problem;

    /// <summary>Gets the standby's last measured replication lag in bytes; null if the region is not a standby.</summary>
    public long? LagBytes => _lag.Bytes;

    /// <summary>Gets the standby's replication lag in time; null if the region is not a standby or has not caught up yet.</summary>
    public TimeSpan? Lag => LagBytes is null ? null : _lag.Time;

    internal RegionOperator Operator { get; }

    private RegionWitnesses Witnesses => Operator.Witnesses;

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
        var context = new AgentContext(agentLease, _options, Operator, _progress, _clock, _logger);
        try
        {
            using var timer = new PeriodicTimer(_options.Interval, _clock);
            do
            {
                try
                {
                    await ReconcileAsync(context, stopping).ConfigureAwait(false);
                    _wasRejected = false;
                    Report(null);
                }
                catch (RedisServerException e) when (e.Kind == RedisErrorKind.ReadOnly && !_wasRejected)
                {
                    // A planned switch or a failover can demote the primary during one check, but not during the next one too.
                    _wasRejected = true;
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
            _role = null;
        }
    }

    private async Task ReconcileAsync(AgentContext context, CancellationToken cancellationToken)
    {
        var record = await Witnesses.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (record.Last is not { } last)
        {
            await InitializeWitnessesAsync(record, cancellationToken).ConfigureAwait(false);
        }
        else if (last.Region == _options.Name)
        {
            _lag.Bytes = null;
            var active = _role as ActiveAgentRole ?? new ActiveAgentRole(context, _role);
            _role = active;
            await active.ReconcileAsync(record, _wasRejected, cancellationToken).ConfigureAwait(false);
        }
        else
        {
            var standby = _role as StandbyAgentRole ?? new StandbyAgentRole(context, _role, _standby, _lag);
            _role = standby;
            await standby.ReconcileAsync(record, cancellationToken).ConfigureAwait(false);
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
