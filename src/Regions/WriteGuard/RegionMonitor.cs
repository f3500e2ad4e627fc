using System.Diagnostics;
using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Regions;

/// <summary>
/// Monitors which region is active, and whether the region of this instance accepts writes. Pass the monitor to a
/// <see cref="RedisDeployment"/>, which then rejects writes in a standby. In the active region, the deployment confirms a write only if the
/// write permit was still valid.
/// </summary>
/// <remarks>
/// The monitor queries every server in its own region four times a second. The monitor does not connect to the
/// other region or the witnesses, because the region's agent stores their state on the servers. Safe for concurrent use.
/// </remarks>
public sealed class RegionMonitor : IWriteGuardProvider, IHostedService, IAsyncDisposable
{
    private static readonly TimeSpan s_maxStateAge = TimeSpan.FromMilliseconds(25);
    // A standby must reject writes quickly, even if one of its servers does not respond.
    private static readonly TimeSpan s_refreshTimeout = TimeSpan.FromMilliseconds(100);

    // A Sentinel finds the other Sentinels within 2 s, and the replicas within 10 s.
    private static readonly TimeSpan s_settlePeriod = TimeSpan.FromSeconds(15);

    private readonly RegionOptions _options;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly IReadOnlyList<NodeLink> _servers;
    private readonly BackgroundWork _watching;
    private readonly Lock _lock = new();
    private readonly ChangeSignal _changed = new();
    private RegionState? _current;
    private Task? _query;
    private long _activatedAt;

    /// <summary>
    /// Initializes a new instance of the <see cref="RegionMonitor"/> class. The monitor queries no server until it is started or the first
    /// write occurs.
    /// </summary>
    /// <param name="options">
    /// The options, with <see cref="RegionOptions.Name"/> and the definition of that region. Do not change the options later.
    /// </param>
    /// <param name="clock">The clock that schedules the queries; null for the system clock.</param>
    /// <param name="logger">The logger; null to log nothing.</param>
    /// <exception cref="ArgumentException">An option is invalid. The message names it.</exception>
    public RegionMonitor(RegionOptions options, TimeProvider? clock = null, ILogger<RegionMonitor>? logger = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        options.Validate(isService: true);
        _options = options;
        _clock = clock ?? TimeProvider.System;
        _logger = logger ?? NullLogger<RegionMonitor>.Instance;
        var own = options.Own;
        _servers = [.. own.ServerNodes.Select(node => own.LinkTo(node, fromOutside: false, options.NodeTimeout))];
        Guard = new RegionGuard(this, own.Name);
        _watching = new(this, WatchAsync);
    }

    /// <summary>Gets the name of the region in which this instance runs.</summary>
    public string Region => _options.Name;

    /// <summary>Gets the last known state; null before the first query.</summary>
    public RegionState? Current => Volatile.Read(ref _current);

    internal RegionGuard Guard { get; }

    IWriteGuard IWriteGuardProvider.Guard => Guard;

    /// <inheritdoc cref="IWriteGuard.IsSettled"/>
    /// <remarks>The last active region stays settled while it does not respond, because its outage deserves warnings.</remarks>
    internal bool IsSettled => Current?.ActiveRegion == Region && _clock.GetElapsedTime(_activatedAt) > s_settlePeriod;

    internal RegionDefinition? Other => _options.Regions.FirstOrDefault(r => r.Name != _options.Name);

    /// <summary>
    /// Occurs when the region becomes active or a standby. The first argument is true if the region is active. The second argument is the
    /// region's primary, or null if it is unknown. Handlers must not block.
    /// </summary>
    internal event Action<bool, EndPoint?>? Switched;

    /// <summary>Waits until the region accepts writes.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task WaitUntilActiveAsync(CancellationToken cancellationToken = default)
    {
        _watching.Start();
        while (true)
        {
            var changed = _changed.Next;

            if (Current is { IsActive: true } state && Stopwatch.GetTimestamp() < state.ActiveUntil)
            {
                return;
            }

            await changed.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Returns the region's state for a write. In a standby, queries the servers again if the last state is older than 25 ms, and waits for
    /// up to 100 ms. Otherwise, both regions could reject writes for a moment after a switch.
    /// </summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The state; null before the first query.</returns>
    public async ValueTask<RegionState?> CurrentForWriteAsync(CancellationToken cancellationToken = default)
    {
        var state = Current;
        if (state is { IsReached: true, IsActive: false } && Stopwatch.GetElapsedTime(state.QueriedAt) > s_maxStateAge)
        {
            Task refresh = RefreshAsync(cancellationToken);
            await refresh.WaitAsync(s_refreshTimeout, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
        }

        return Current;
    }

    /// <summary>Queries the servers now. Concurrent callers can share a query, but never one that started before their call.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The new state.</returns>
    public async Task<RegionState> RefreshAsync(CancellationToken cancellationToken = default)
    {
        _watching.Start();
        Task? earlierQuery;
        lock (_lock)
        {
            earlierQuery = _query;
        }

        if (earlierQuery is not null)
        {
            // This query started before the call, so its result may be outdated.
            await earlierQuery.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
        }

        Task query;
        lock (_lock)
        {
            if (_query is null || _query == earlierQuery || _query.IsCompleted)
            {
                _query = QueryAsync();
            }

            query = _query;
        }

        await query.WaitAsync(cancellationToken).ConfigureAwait(false);
        return Current!;
    }

    /// <inheritdoc/>
    Task IHostedService.StartAsync(CancellationToken cancellationToken)
    {
        _watching.Start();
        return Task.CompletedTask;
    }

    /// <inheritdoc/>
    Task IHostedService.StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Stops the monitor and closes all connections.</summary>
    public async ValueTask DisposeAsync()
    {
        await _watching.DisposeAsync().ConfigureAwait(false);
        foreach (var server in _servers)
        {
            await server.DisposeAsync().ConfigureAwait(false);
        }
    }

    private Task WatchAsync(CancellationToken stopping)
        => Loop.EveryAsync(
            _options.Interval,
            _clock,
            () => RefreshAsync(stopping),
            e => _logger.LogDebug(e, "Could not query the servers of region {Region}.", Region),
            stopping,
            startNow: true);

    private async Task QueryAsync()
    {
        var queriedAt = Stopwatch.GetTimestamp();
        var replies = await Task.WhenAll(_servers.Select(ReadPermitsAsync)).ConfigureAwait(false);
        var servers = replies.OfType<ServerPermits>().ToList();
        Publish(servers.Count > 0 ? StateOf(servers, queriedAt) : StateWithoutReply(queriedAt));
    }

    private async Task<ServerPermits?> ReadPermitsAsync(NodeLink server)
    {
        var replies = await server.TryAsync(
            _watching.Stopping,
            ["GET", WritePermit.Key],
            ["PTTL", WritePermit.Key],
            ["GET", WritePermit.LastKey],
            ["ROLE"],
            ["GET", WritePermit.ActiveKey],
            ["GET", WritePermit.FormerKey]).ConfigureAwait(false);
        if (replies is not [var current, var ttl, var last, var role, var announced, var former])
        {
            return null;
        }

        var permits = new[] { current, last, announced }.Select(text => WritePermit.Parse(text as string));
        return new ServerPermits(
            server.Node,
            IsPrimary: role is object?[] and ["master", ..],
            Current: WritePermit.Parse(current as string),
            TtlMilliseconds: ttl as long? ?? 0,
            Newest: permits.MaxBy(permit => permit?.Epoch),
            FormerEpoch: WritePermit.Parse(former as string)?.Epoch ?? 0);
    }

    private RegionState StateOf(List<ServerPermits> servers, long queriedAt)
    {
        var last = servers.Select(s => s.Newest).MaxBy(permit => permit?.Epoch);

        // A replica determines the remaining time by its own clock, so the primary's reply is more accurate.
        var source = servers
            .Where(s => s is { Current: not null, TtlMilliseconds: > 0 })
            .MaxBy(s => (s.Current?.Epoch, s.IsPrimary, s.TtlMilliseconds));
        var permit = source?.Current;

        // A server that was unavailable may still have a write permit from before the other region became active. The lower epoch makes
        // such a permit invalid.
        var isActive = permit?.Region == Region && permit?.Epoch >= last?.Epoch;
        var primaries = servers.FindAll(s => s.IsPrimary && s.Current == permit);
        var primary = primaries.Count == 1 ? primaries[0].Node : null;
        return new RegionState(Region, isActive, last?.Region, last?.Epoch ?? 0, IsReached: true)
        {
            // Measures from the start of the query, so that the permit never appears to be valid for too long.
            ActiveUntil = isActive ? queriedAt + (source!.TtlMilliseconds * Stopwatch.Frequency / 1000) : 0,
            QueriedAt = queriedAt,
            Primary = primary,
            FormerEpoch = servers.Max(s => s.FormerEpoch),
        };
    }

    /// <summary>Returns the previous state, in which the region stays active until its write permit expires.</summary>
    private RegionState StateWithoutReply(long queriedAt)
    {
        var former = Current;
        var isActive = former is { IsActive: true } && queriedAt < former.ActiveUntil;
        return new RegionState(Region, isActive, former?.ActiveRegion, former?.Epoch ?? 0, IsReached: false)
        {
            ActiveUntil = former?.ActiveUntil ?? 0,
            FormerEpoch = former?.FormerEpoch ?? 0,
            QueriedAt = queriedAt,
        };
    }

    private void Publish(RegionState state)
    {
        var former = Current;
        if (state.ActiveRegion == Region && former?.ActiveRegion != Region)
        {
            _activatedAt = _clock.GetTimestamp();
        }

        var isSwitched = state.IsActive != (former?.IsActive ?? false);
        if (isSwitched && state.IsActive)
        {
            // Notifies the deployment before callers can see the new state, because the first command may need a new connection.
            Switched?.Invoke(state.IsActive, state.Primary);
        }

        Volatile.Write(ref _current, state);

        RegionMetrics.Active.Record(state.IsActive ? 1 : 0, RegionMetrics.Of(Region));
        RegionMetrics.Epoch.Record(state.Epoch, RegionMetrics.Of(Region));
        if (isSwitched || former is null)
        {
            _logger.LogInformation(
                "Region {Region} {Accepts} writes; the active region is {Active}, epoch {Epoch}.",
                Region,
                state.IsActive ? "accepts" : "does not accept",
                state.ActiveRegion ?? "unknown",
                state.Epoch);
            if (!state.IsActive)
            {
                Switched?.Invoke(state.IsActive, state.Primary);
            }
        }

        _changed.Raise();
    }

    /// <summary>The write permits that one server knows.</summary>
    /// <param name="Node">The server.</param>
    /// <param name="IsPrimary">Whether the server is a primary.</param>
    /// <param name="Current">The current permit; null if there is none.</param>
    /// <param name="TtlMilliseconds">The remaining time of <paramref name="Current"/>.</param>
    /// <param name="Newest">The permit with the highest epoch, even if it has expired.</param>
    /// <param name="FormerEpoch">The last epoch of the previously active region; 0 if there is none.</param>
    private sealed record ServerPermits(
        EndPoint Node,
        bool IsPrimary,
        WritePermit? Current,
        long TtlMilliseconds,
        WritePermit? Newest,
        long FormerEpoch);
}
