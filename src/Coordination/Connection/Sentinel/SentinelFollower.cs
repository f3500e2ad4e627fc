using System.Collections.Concurrent;
using System.Net;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Finds the primary of a Sentinel deployment, and moves the connections to the new
/// primary after a failover.
/// </summary>
/// <remarks>
/// The follower subscribes to the messages of every Sentinel. It also polls each Sentinel once a second, because
/// messages can be lost. The configured addresses are only a starting point: <see cref="SentinelRoster"/> learns the
/// others from the Sentinels' reports.
/// <para>
/// The follower switches to another primary if a Sentinel reports it with a newer configuration epoch. Sentinels that
/// were set up again start with low epochs. Therefore, after ten seconds without a change, the follower also accepts
/// the primary that a majority of the Sentinels reports. In both cases, the node itself must confirm that it is a
/// primary.
/// </para>
/// <para>
/// A Sentinel can take up to a second to notice that a promotion has succeeded; see
/// https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/. To react faster, the follower asks the
/// replica for its role every 10 ms.
/// </para>
/// <para>
/// After a failover, the sockets to the old primary are closed immediately. If that node was only paused, it could
/// otherwise accept writes that are lost later.
/// </para>
/// Safe for concurrent use. The follower opens no connections until a client tries to connect.
/// </remarks>
internal sealed class SentinelFollower : IPrimarySource, IAsyncDisposable
{
    /// <summary>
    /// The key that announces a planned switchover. Its value is the old primary's address, a space, and its epoch.
    /// </summary>
    internal const string SwitchoverKey = "redis:switchover";

    private static readonly TimeSpan s_pollInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_probeTimeout = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_promotionTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_promotionPollInterval = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_settlePeriod = TimeSpan.FromSeconds(10);

    private readonly ILogger<SentinelFollower> _logger;
    private readonly BackgroundWork _watching;
    private readonly SemaphoreSlim _switchLock = new(1);
    private readonly ConcurrentDictionary<EndPoint, SentinelMonitor> _monitors = new();
    private readonly ConcurrentDictionary<EndPoint, bool> _watchedPromotions = new();
    private readonly ConcurrentDictionary<EndPoint, long> _announced = new();
    private readonly SentinelRefusals _refusals;
    private readonly Lock _lock = new();
    private readonly TaskCompletionSource _primaryKnown = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly SentinelReplicas _replicas = new();
    private readonly SentinelRoster _roster = new();
    private readonly ConfigurationOptions _options;
    private readonly string _service;
    private long _epoch = -1;
    private long _startedAt;

    /// <summary>Initializes a new instance, and makes all clients with these options connect to the current primary.</summary>
    /// <remarks>
    /// These clients have a single endpoint, which is named after the Sentinel service. If the primary fails, a client
    /// keeps its unsent commands. It sends them to the new primary, unless they time out first.
    /// </remarks>
    public SentinelFollower(ConfigurationOptions options, ILogger<SentinelFollower> logger, TimeProvider clock)
    {
        _service = options.ServiceName!;
        _options = options.Clone();
        _options.ServiceName = null;
        _logger = logger;
        _refusals = new SentinelRefusals(logger);
        _watching = new(this, WatchAsync);
        Route = new PrimaryRoute(new FailoverObserver(logger, clock), clock);
        new PrimaryTunnel(Route, options.Tunnel, WaitForPrimaryAsync).ApplyTo(options, _service);
    }

    /// <summary>Gets the address of the current primary; null until the Sentinels report one.</summary>
    public EndPoint? Primary => Route.Primary;

    /// <summary>Gets the Sentinels in the connection string.</summary>
    public EndPointCollection Seeds => _options.EndPoints;

    /// <summary>Gets the function that returns true if the region has been active for a while; null without regions.</summary>
    public Func<bool>? IsRegionSettled { get; init; }

    /// <summary>Gets the number of Sentinels that answered within the last three seconds.</summary>
    public int ReachableSentinels => RecentViews().Count();

    /// <inheritdoc/>
    public PrimaryRoute Route { get; }

    /// <inheritdoc/>
    public string? Refusal => Route.Primary is null ? _refusals.Latest : null;

    /// <inheritdoc/>
    public bool ImpliesReplication => true;

    public async ValueTask DisposeAsync()
    {
        await _watching.DisposeAsync().ConfigureAwait(false);
        await Task.WhenAll(_monitors.Values.Select(monitor => monitor.DisposeAsync().AsTask())).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public ReplicaEvidence EvidenceAbout(EndPoint primary) => _replicas.About(primary);

    /// <summary>
    /// Returns true if at least one Sentinel has last reported that it can reach a quorum and is not in TILT mode.
    /// Returns false if all replicas have priority 0, and null if no Sentinel answers.
    /// </summary>
    public bool? HasQuorum()
    {
        var views = RecentViews().ToList();
        if (views.Count == 0)
        {
            return null;
        }

        var replicas = views.SelectMany(view => view.RunningReplicas).ToList();
        var areAllExcluded = replicas.Count > 0 && !replicas.Exists(replica => replica.IsCandidate);
        return !areAllExcluded && views.Exists(view => view.Obstacle is null);
    }

    /// <summary>Returns the reports of the Sentinels that answered within the last three seconds.</summary>
    public IEnumerable<SentinelView> RecentViews()
        => RecentAnswers().Select(answer => answer.View).DistinctBy(view => view.Id);

    /// <summary>Called when the deployment's region becomes active or stops being active.</summary>
    /// <remarks>
    /// When a region becomes active, its Sentinels restart with low epochs, and all clients reconnect. A client that
    /// last saw the primary as a replica would otherwise refuse to send writes to it. When a region stops being active,
    /// the dedicated connections are closed, which ends blocked reads.
    /// </remarks>
    /// <param name="isActive">true if the region becomes active; false if it stops being active.</param>
    /// <param name="active">The region's primary; null to wait until the Sentinels report it.</param>
    internal void OnRegionSwitched(bool isActive, EndPoint? active)
    {
        lock (_lock)
        {
            if (isActive)
            {
                _epoch = -1;
            }
        }

        if (!isActive)
        {
            Route.CloseDedicated();
        }
        else if (active is not null && !active.Equals(Route.Primary))
        {
            _ = FollowIfConfirmedAsync(active, Reason.Promotion, epoch: null);
        }
        else if (Route.Primary is { } primary)
        {
            Route.Follow(primary, planned: false);
            _ = new ConnectionMigration(Route, planned: false, _logger, renew: true).RunAsync();
        }
    }

    private Task WaitForPrimaryAsync(CancellationToken cancellationToken)
    {
        _watching.Start();
        return _primaryKnown.Task.WaitAsync(cancellationToken);
    }

    private NodeLink ProbeOf(EndPoint node) => new(node, reachedAt: null, _options, s_probeTimeout);

    private async Task<bool> IsPrimaryAsync(NodeLink probe)
    {
        var role = await NodeRole.ReadAsync(probe, _watching.Stopping).ConfigureAwait(false);
        return role.IsPrimary;
    }

    private Task WatchAsync(CancellationToken stopping)
    {
        _startedAt = Route.Clock.GetTimestamp();
        return Loop.EveryAsync(
            s_pollInterval,
            Route.Clock,
            () => PollAllAsync(stopping),
            e => _logger.LogDebug(e, "Could not query the Sentinels. This will be retried."),
            stopping,
            startNow: true);
    }

    private async Task PollAllAsync(CancellationToken stopping)
    {
        var sentinels = _options.EndPoints
            .Concat(_roster.Unreachable)
            .Concat(_announced.Keys)
            .Union(_monitors.Keys);

        // Query the Sentinels in parallel, so that a frozen one does not delay the others.
        await Task.WhenAll(sentinels.Select(sentinel => PollAsync(sentinel, stopping))).ConfigureAwait(false);
        await RemoveStaleSentinelsAsync().ConfigureAwait(false);
    }

    private async Task PollAsync(EndPoint sentinel, CancellationToken stopping)
    {
        if (!_monitors.TryGetValue(sentinel, out var monitor))
        {
            monitor = new SentinelMonitor(_options, sentinel, _service, Route.Clock, OnSentinelMessage);
            _monitors[sentinel] = monitor;
            _logger.LogDebug("Monitoring Sentinel {Sentinel}.", EndPointCollection.ToString(sentinel));
        }

        if (monitor.Poll.IsCompleted)
        {
            monitor.Poll = RefreshAsync(monitor, stopping);
        }

        try
        {
            await monitor.Poll.WaitAsync(s_pollInterval, Route.Clock, stopping).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            // The poll continues. The slow look-up of one name must not let the reports of the other Sentinels become old.
        }
    }

    private async Task RemoveStaleSentinelsAsync()
    {
        foreach (var id in _roster.Refresh([.. RecentAnswers()], Route.Clock.GetElapsedTime(_startedAt)))
        {
            _replicas.RemoveSentinel(id);
            _logger.LogInformation(
                "Sentinel {Sentinel} does not answer, and the other Sentinels no longer list it. "
                + "It is no longer counted.",
                id);
        }

        foreach (var (node, announcedAt) in _announced)
        {
            if (Route.Clock.GetElapsedTime(announcedAt) > SentinelRoster.AbsenceTimeout)
            {
                _announced.TryRemove(node, out _);
            }
        }

        var stale = _monitors.Keys
            .Except(_options.EndPoints)
            .Except(_announced.Keys)
            .Where(node => !_roster.IsKnown(node))
            .ToList();
        foreach (var node in stale)
        {
            if (_monitors.TryRemove(node, out var monitor))
            {
                await monitor.DisposeAsync().ConfigureAwait(false);
            }
        }
    }

    private void OnSentinelMessage(SentinelMonitor monitor, string channel, string text)
    {
        var message = new SentinelMessage(channel, text);
        if (message.Service != _service)
        {
            return;
        }

        if (message.IsStepOfFailover)
        {
            Route.Observer.OnSentinelMessage(monitor.Node, channel);
        }

        if (message.Candidate is { } candidate)
        {
            _ = WatchPromotionAsync(candidate);
        }

        if (message.NewSentinel is { } sentinel)
        {
            // Store the address now. The Sentinel that announced it may be unavailable at the next poll.
            _announced[sentinel] = Route.Clock.GetTimestamp();
        }

        if (message.ChangesServers)
        {
            _ = RefreshAsync(monitor, _watching.Stopping);
        }
    }

    /// <summary>
    /// Polls the role of a replica that is being promoted, and follows the replica once it is a primary.
    /// </summary>
    private async Task WatchPromotionAsync(EndPoint candidate)
    {
        if (!_watchedPromotions.TryAdd(candidate, true))
        {
            return;
        }

        var start = Route.Clock.GetTimestamp();
        var probe = ProbeOf(candidate);
        await using var probeScope = probe.ConfigureAwait(false);
        try
        {
            while (Route.Clock.GetElapsedTime(start) < s_promotionTimeout
                && !candidate.Equals(Route.Primary)
                && !_watching.Stopping.IsCancellationRequested)
            {
                try
                {
                    if (await IsPrimaryAsync(probe).ConfigureAwait(false))
                    {
                        await FollowAsync(candidate, probe, Reason.Promotion, epoch: null).ConfigureAwait(false);
                        return;
                    }
                }
                catch (Exception e) when (e.IsRedisError())
                {
                    // A replica closes all connections when it is promoted. The next attempt reconnects.
                }

                await Task.Delay(s_promotionPollInterval, Route.Clock, _watching.Stopping).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException)
        {
            // The follower is being disposed.
        }
        finally
        {
            _watchedPromotions.TryRemove(candidate, out _);
        }
    }

    private async Task RefreshAsync(SentinelMonitor monitor, CancellationToken stopping)
    {
        var view = await monitor.RefreshAsync().ConfigureAwait(false);
        if (view is not null && !stopping.IsCancellationRequested)
        {
            _refusals.Forget(monitor.Node);
            _replicas.Apply(view);
            await FollowIfNewerAsync(view).ConfigureAwait(false);
        }
        else if (monitor.Refusal is { } refusal)
        {
            ReportRefusal(monitor.Node, refusal);
        }
        else
        {
            _ = FindTlsMismatchAsync(monitor.Node);
        }
    }

    /// <summary>
    /// Reports any TLS error that prevents connections to a node. The check can take seconds, so callers do not await
    /// it. Once a primary is known, the check is unnecessary, because a TLS connection has succeeded.
    /// </summary>
    private async Task FindTlsMismatchAsync(EndPoint node)
    {
        if (Route.Primary is not null)
        {
            return;
        }

        // Ignores authentication errors, because the check uses the servers' credentials, and a Sentinel may have
        // different ones.
        var error = await NodeLink.DiagnoseAsync(_options, node, _watching.Stopping).ConfigureAwait(false);
        if (error is TlsMismatchException && Route.Primary is null)
        {
            ReportRefusal(node, error);
        }
    }

    private void ReportRefusal(EndPoint node, Exception refusal)
    {
        var mayBeSwitching = IsRegionSettled is not null && (Route.Primary is not null || !IsRegionSettled());
        _refusals.Report(node, refusal, mayBeSwitching);
    }

    private async Task FollowIfNewerAsync(SentinelView view)
    {
        if (view.Primary.Equals(Route.Primary))
        {
            lock (_lock)
            {
                _epoch = Math.Max(_epoch, view.Epoch);
            }

            return;
        }

        if (FindReasonToFollow(view) is { } reason)
        {
            await FollowIfConfirmedAsync(view.Primary, reason, view.Epoch).ConfigureAwait(false);
        }
    }

    /// <summary>Switches to a node if the node itself confirms that it is a primary.</summary>
    private async Task FollowIfConfirmedAsync(EndPoint node, Reason reason, long? epoch)
    {
        try
        {
            var probe = ProbeOf(node);
            await using var probeScope = probe.ConfigureAwait(false);
            if (await IsPrimaryAsync(probe).ConfigureAwait(false))
            {
                await FollowAsync(node, probe, reason, epoch).ConfigureAwait(false);
            }
        }
        catch (Exception e) when (e is OperationCanceledException or ObjectDisposedException || e.IsRedisError())
        {
            // The node is not a primary yet, or it is unavailable. The next poll checks it again.
            if (e is RedisServerException && RedisFailure.Of(e) == RedisFailureKind.Final)
            {
                ReportRefusal(node, e);
            }
            else
            {
                _ = FindTlsMismatchAsync(node);
            }

            _logger.LogDebug(
                e,
                "{Node} has not confirmed that it is the primary.",
                EndPointCollection.ToString(node));
        }
    }

    /// <summary>Returns why the follower should switch to the primary that a Sentinel reports; null if it should not.</summary>
    private Reason? FindReasonToFollow(SentinelView view)
    {
        var views = RecentViews().ToList();
        lock (_lock)
        {
            if (Route.Primary is null)
            {
                // Wait for several reports. The first one may come from a Sentinel that was cut off from the others and
                // has outdated data.
                var hasMajority = views.Count > _options.EndPoints.Count / 2;
                var hasWaited = Route.Clock.GetElapsedTime(_startedAt) > s_pollInterval;
                var isNewest = (hasMajority || hasWaited) && view.Epoch >= views.Max(other => other.Epoch);
                return isNewest ? Reason.NewerEpoch : null;
            }

            if (view.Epoch > _epoch)
            {
                return Reason.NewerEpoch;
            }

            var hasSettled = Route.Clock.GetElapsedTime(Math.Max(Route.ChangedAt, _startedAt)) > s_settlePeriod;
            var agreeing = views.Count(other => other.Primary.Equals(view.Primary));
            return hasSettled && agreeing >= _roster.Majority ? Reason.Majority : null;
        }
    }

    private IEnumerable<(EndPoint At, SentinelView View)> RecentAnswers()
    {
        foreach (var monitor in _monitors.Values)
        {
            if (monitor.View is { } view && Route.Clock.GetElapsedTime(view.At) < 3 * s_pollInterval)
            {
                yield return (monitor.Node, view);
            }
        }
    }

    /// <summary>Switches to another primary.</summary>
    /// <param name="node">The node, which has confirmed that it is a primary.</param>
    /// <param name="probe">A connection to the node.</param>
    /// <param name="reason">The evidence that the node is the current primary.</param>
    /// <param name="epoch">
    /// The configuration epoch; null if the node was just promoted and its epoch is not known yet.
    /// </param>
    private async Task FollowAsync(EndPoint node, NodeLink probe, Reason reason, long? epoch)
    {
        await _switchLock.WaitAsync(_watching.Stopping).ConfigureAwait(false);
        try
        {
            var former = Route.Primary;
            lock (_lock)
            {
                if (node.Equals(former))
                {
                    _epoch = Math.Max(_epoch, epoch ?? -1);
                    return;
                }

                if (reason == Reason.NewerEpoch && epoch <= _epoch)
                {
                    return;
                }
            }

            // This query can fail, so it precedes the new epoch. Otherwise, the next report would no longer count as newer.
            var planned = former is not null && await IsPlannedAsync(probe, former).ConfigureAwait(false);
            lock (_lock)
            {
                _epoch = epoch ?? _epoch;
            }

            if (former is null)
            {
                Route.Follow(node, planned: false);
                FailoverMetrics.Begin();
                _primaryKnown.TrySetResult();
                _logger.LogInformation("{Primary} is the primary.", EndPointCollection.ToString(node));
                return;
            }

            ConnectionMigration.Begin(Route, former, node, planned, _logger);
        }
        finally
        {
            _switchLock.Release();
        }
    }

    private async Task<bool> IsPlannedAsync(NodeLink successor, EndPoint former)
    {
        var switchover = (string?)await successor.ExecuteAsync(_watching.Stopping, "GET", SwitchoverKey).ConfigureAwait(false);
        return switchover?.Split(' ')[0] == EndPointCollection.ToString(former);
    }

    private enum Reason
    {
        /// <summary>A Sentinel reports the node with a newer epoch.</summary>
        NewerEpoch,

        /// <summary>A majority of the Sentinels reports the node, although its epoch is not newer.</summary>
        Majority,

        /// <summary>A Sentinel or the region's agent has just promoted the node.</summary>
        Promotion,
    }
}
