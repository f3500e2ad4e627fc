using System.Diagnostics;
using System.Net;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Promotes a replica without losing a write, for example before maintenance. It pauses writes, waits until all
/// replicas have caught up, and lets a Sentinel promote one of them. The old primary becomes a replica.
/// </summary>
/// <remarks>
/// <para>
/// Writes from this library wait during the switchover and then continue on the new primary. To announce the
/// switchover, the call sets the key <c>redis:switchover</c>, which expires after some seconds. Writes from other
/// clients wait too, but then fail with a <c>READONLY</c> error. If the switchover fails before the promotion, all
/// writes continue on the old primary.
/// </para>
/// <para>
/// Do not use <c>SENTINEL FAILOVER</c> for this purpose. The old primary would accept writes for about ten more
/// seconds, and lose them when it becomes a replica. The Redis command <c>FAILOVER</c> loses no writes, but the
/// Sentinels then consider the old primary down and start another failover.
/// </para>
/// <para>
/// Safe for concurrent use. If two switchovers start at the same time, one of them fails before it pauses writes.
/// </para>
/// </remarks>
public sealed class PlannedSwitchover
{
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_replyTimeout = TimeSpan.FromSeconds(1);

    private readonly TimeProvider _clock;
    private readonly ConfigurationOptions _options;
    private readonly string _service;
    private readonly ILogger _logger;

    /// <summary>
    /// Initializes a new instance of the <see cref="PlannedSwitchover"/> class. <see cref="RunAsync"/> connects to the
    /// servers.
    /// </summary>
    /// <param name="options">The addresses of the Sentinels, the service name, and the credentials.</param>
    /// <param name="logger">The logger.</param>
    /// <param name="clock">The clock for pauses and time limits; null for the system clock.</param>
    /// <exception cref="ArgumentException">The options have no service name.</exception>
    public PlannedSwitchover(
        ConfigurationOptions options,
        ILogger<PlannedSwitchover> logger,
        TimeProvider? clock = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(logger);

        if (string.IsNullOrEmpty(options.ServiceName))
        {
            throw new ArgumentException(
                "A switchover needs Sentinels, but the connection string has no serviceName.",
                nameof(options));
        }

        _options = options.Clone();
        RedisConnectionDefaults.Apply(_options);
        _options.ServiceName = null;
        _service = options.ServiceName;
        _logger = logger;
        _clock = clock ?? TimeProvider.System;
    }

    /// <summary>Promotes a replica.</summary>
    /// <param name="options">The options; null for the defaults.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. It has no effect once a Sentinel has been asked to promote a
    /// replica.
    /// </param>
    /// <returns>The old primary, the new primary, and the time for which writes were paused.</returns>
    /// <exception cref="SwitchoverException">
    /// The switchover failed, or it may have lost writes. <see cref="SwitchoverException.Promoted"/> is true if a
    /// replica is known to have been promoted.
    /// </exception>
    /// <exception cref="OperationCanceledException">
    /// The switchover was cancelled before the promotion. Writes continue on the old primary.
    /// </exception>
    public async Task<PlannedSwitchoverResult> RunAsync(
        PlannedSwitchoverOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        options ??= new PlannedSwitchoverOptions();
        options.Validate();
        using var activity = CoordinationDiagnostics.StartClientSpan("redis switchover");
        var start = _clock.GetTimestamp();
        var sentinels = new List<SentinelMonitor>();
        var links = new List<NodeLink>();
        try
        {
            var majority = await FindSentinelsAsync(sentinels).ConfigureAwait(false);
            var (from, sentinel) = FindPrimary(sentinels, majority);
            activity?.SetTag("redis.failover.from", EndPointCollection.ToString(from));
            var primary = LinkTo(from, links);
            var replicas = await FindReplicasAsync(primary, links, cancellationToken).ConfigureAwait(false);
            ThrowIfStaleReplicaCanWin(sentinel.View!, replicas);
            var canary = await primary.OpenAsync(cancellationToken).ConfigureAwait(false);
            await using var canaryScope = canary.ConfigureAwait(false);
            var (to, paused) = await SwitchAsync(
                sentinel,
                primary,
                canary,
                replicas,
                options,
                activity,
                cancellationToken).ConfigureAwait(false);

            // Saving the new role waits for the disk, so do it after writes have resumed.
            await TryAsync(
                primary,
                LogLevel.Information,
                "If the server restarts before Sentinel notices its role, it starts as a primary.",
                "CONFIG",
                "REWRITE").ConfigureAwait(false);
            activity?.SetTag("redis.failover.to", EndPointCollection.ToString(to.Node));
            if (!await WasRejectedByReplicaAsync(canary, options.MaxPause + s_replyTimeout).ConfigureAwait(false))
            {
                throw new SwitchoverException(
                    $"{Format(to.Node)} was promoted, but the old primary {Format(from)} may have accepted writes "
                    + "before it became a replica. "
                    + "Those writes may be lost.",
                    promoted: true);
            }

            await WaitForAgreementAsync(sentinels, majority, to, options, start).ConfigureAwait(false);
            var result = new PlannedSwitchoverResult(from, to.Node, paused, _clock.GetElapsedTime(start));
            _logger.LogInformation(
                "{To} has replaced {From} as the primary. Writes were paused for {Paused:0} ms.",
                EndPointCollection.ToString(result.To),
                EndPointCollection.ToString(result.From),
                result.Paused.TotalMilliseconds);
            return result;
        }
        catch (Exception e) when (e.IsRedisError())
        {
            activity.Fail(e);
            throw new SwitchoverException(
                $"A Redis node failed during the switchover: {e.Message}",
                promoted: false,
                e);
        }
        catch (SwitchoverException e)
        {
            activity.Fail(e);
            throw;
        }
        finally
        {
            await Task.WhenAll(sentinels.Select(monitor => monitor.DisposeAsync().AsTask())).ConfigureAwait(false);
            await Task.WhenAll(links.Select(link => link.DisposeAsync().AsTask())).ConfigureAwait(false);
        }
    }

    /// <summary>Connects to the configured Sentinels, and to all others that they report.</summary>
    /// <returns>The number of Sentinels that form a majority.</returns>
    private async Task<int> FindSentinelsAsync(List<SentinelMonitor> sentinels)
    {
        var roster = new SentinelRoster();
        var unvisited = _options.EndPoints.ToList();
        while (unvisited.Count > 0)
        {
            var opened = unvisited.ConvertAll(
                node => new SentinelMonitor(_options, node, _service, _clock, onMessage: null));
            sentinels.AddRange(opened);
            await Task.WhenAll(opened.Select(sentinel => sentinel.RefreshAsync())).ConfigureAwait(false);

            var answers = sentinels
                .Where(sentinel => sentinel.View is not null)
                .Select(sentinel => (sentinel.Node, sentinel.View!));
            roster.Refresh([.. answers], TimeSpan.Zero);
            unvisited = [.. roster.Unreachable.Except(sentinels.Select(sentinel => sentinel.Node))];
        }

        return roster.Majority;
    }

    private static (EndPoint Primary, SentinelMonitor Sentinel) FindPrimary(
        List<SentinelMonitor> sentinels,
        int majority)
    {
        var answered = sentinels
            .Where(sentinel => sentinel.View is not null)
            .DistinctBy(sentinel => sentinel.View!.Id)
            .ToList();
        if (answered.Count == 0)
        {
            throw new SwitchoverException("No Sentinel answers. Check the addresses and the credentials.");
        }

        if (answered.Count < majority)
        {
            throw new SwitchoverException(
                $"Only {answered.Count} Sentinels answer, but at least {majority} must agree on the new primary.");
        }

        var newest = answered.MaxBy(sentinel => sentinel.View!.Epoch)!;
        var primary = newest.View!.Primary;
        var dissenting = answered.Find(sentinel => !sentinel.View!.Primary.Equals(primary));
        if (dissenting is not null)
        {
            throw new SwitchoverException(
                $"The Sentinels report different primaries: {Format(newest.Node)} reports {Format(primary)}, and "
                + $"{Format(dissenting.Node)} reports {Format(dissenting.View!.Primary)}. Try again in a moment.");
        }

        var doubting = answered.Find(sentinel => sentinel.View!.Flags != "master");
        if (doubting is not null)
        {
            throw new SwitchoverException(
                $"Sentinel {Format(doubting.Node)} reports the primary as '{doubting.View!.Flags}'. "
                + "Try again when it reports only 'master'.");
        }

        // The other Sentinels ignore a promotion by a Sentinel with an older epoch. A Sentinel in TILT mode would delay
        // the promotion by half a minute.
        var leader = answered.Find(
            sentinel => sentinel.View!.Epoch == newest.View.Epoch && sentinel.View.Obstacle is null)
            ?? throw new SwitchoverException(
                "No Sentinel can start a failover. Each one lacks a quorum or is in TILT mode.");
        return (primary, leader);
    }

    private async Task<List<NodeLink>> FindReplicasAsync(
        NodeLink primary,
        List<NodeLink> links,
        CancellationToken cancellationToken)
    {
        var role = await NodeRole.ReadAsync(primary, cancellationToken).ConfigureAwait(false);
        if (!role.IsPrimary)
        {
            throw new SwitchoverException($"{Format(primary.Node)} is no longer the primary. Try again.");
        }

        var replicas = role.Replicas.Select(node => LinkTo(node, links)).ToList();
        if (replicas.Count == 0)
        {
            throw new SwitchoverException($"{Format(primary.Node)} has no replica that could replace it.");
        }

        foreach (var replica in replicas)
        {
            var replicaRole = await NodeRole.ReadAsync(replica, cancellationToken).ConfigureAwait(false);
            var primaryRole = await NodeRole.ReadAsync(primary, cancellationToken).ConfigureAwait(false);
            var lag = primaryRole.Offset - replicaRole.Offset;
            if (!replicaRole.IsLinked || lag > PlannedSwitchoverOptions.MaxLagBytes)
            {
                var reason = replicaRole.IsLinked ? $"{lag} bytes behind" : "not in sync";
                throw new SwitchoverException($"Replica {Format(replica.Node)} is not ready: {reason}.");
            }
        }

        return replicas;
    }

    /// <summary>Only connected replicas catch up during the pause, but Sentinel also considers the others.</summary>
    private static void ThrowIfStaleReplicaCanWin(SentinelView view, List<NodeLink> replicas)
    {
        var candidates = view.Replicas.Where(replica => replica.IsCandidate).ToList();
        var connected = candidates.FindAll(candidate => replicas.Exists(link => link.Node.Equals(candidate.Node)));
        var stale = candidates.Except(connected).FirstOrDefault(candidate => connected.TrueForAll(candidate.CanOutrank));
        if (stale is not null)
        {
            throw new SwitchoverException(
                $"Sentinel could promote {Format(stale.Node)}, which does not replicate from the primary. "
                + "Wait until it does, or set its replica-priority to 0.");
        }
    }

    /// <summary>
    /// Writes the switchover key. The key announces the switchover to clients, and the new primary receives it through
    /// replication. The key is also a lock. Without it, a second switchover could end the write pause of the first.
    /// </summary>
    private static async Task AnnounceAsync(NodeLink primary, string announcement, long expiry)
    {
        // Any other value is left over from an earlier switchover and can be overwritten.
        // GET comes before SET, so that a refused switchover does not reset the key's expiry.
        const string Key = PrimaryFollower.SwitchoverKey;
        var previous = await primary.ExecuteAsync(CancellationToken.None, "GET", Key).ConfigureAwait(false);
        if (!announcement.Equals(previous))
        {
            previous = await primary.ExecuteAsync(CancellationToken.None, "SET", Key, announcement, "PX", expiry, "GET")
                .ConfigureAwait(false);
        }

        if (announcement.Equals(previous))
        {
            throw new SwitchoverException(
                $"Another switchover is already replacing the primary {Format(primary.Node)}. Try again in a moment.");
        }
    }

    /// <summary>
    /// Reads the reply to the canary: a write that was sent when the pause began. A <c>READONLY</c> error proves that
    /// writes stayed paused until the old primary had become a replica. Otherwise, the pause expired, someone ended it,
    /// or the server failed.
    /// </summary>
    private static async Task<bool> WasRejectedByReplicaAsync(RespStream canary, TimeSpan bound)
    {
        using var deadline = new CancellationTokenSource(bound);
        try
        {
            await canary.ReadAsync(deadline.Token).ConfigureAwait(false);
            return false;
        }
        catch (Exception e) when (e is OperationCanceledException || e.IsRedisError())
        {
            return e is RedisServerException { Kind: RedisErrorKind.ReadOnly };
        }
    }

    private async Task<(NodeLink To, TimeSpan Paused)> SwitchAsync(
        SentinelMonitor sentinel,
        NodeLink primary,
        RespStream canary,
        List<NodeLink> replicas,
        PlannedSwitchoverOptions options,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var maxPause = (long)options.MaxPause.TotalMilliseconds;

        // The address alone is not sufficient, because a server can become the primary again before the key of its last
        // switchover expires.
        var announcement = FormattableString.Invariant($"{Format(primary.Node)} {sentinel.View!.Epoch}");
        await AnnounceAsync(primary, announcement, expiry: (2 * maxPause) + 10_000).ConfigureAwait(false);

        var pausedAt = _clock.GetTimestamp();
        NodeLink? promoted = null;
        try
        {
            // The pause ends automatically, even if this process fails. The promotion must happen before that.
            // Otherwise, the old primary would accept writes and lose them.
            await primary.ExecuteAsync(CancellationToken.None, "CLIENT", "PAUSE", maxPause, "WRITE")
                .ConfigureAwait(false);
            activity?.AddEvent(new ActivityEvent("paused"));

            // The canary changes nothing, even if the server accepts it.
            await canary.WriteAsync(
                cancellationToken,
                ["SET", PrimaryFollower.SwitchoverKey, announcement, "XX", "KEEPTTL"]).ConfigureAwait(false);
            await WaitForCatchUpAsync(primary, replicas, pausedAt, options, cancellationToken).ConfigureAwait(false);
            activity?.AddEvent(new ActivityEvent("caught up"));
            ThrowIfTooLate(pausedAt, options, "the replicas took too long to catch up");
            cancellationToken.ThrowIfCancellationRequested();

            // The Sentinel can promote a replica at any time from now on, so cancellation no longer has an effect.
            await RequestFailoverAsync(sentinel).ConfigureAwait(false);
            promoted = await WaitForPromotionAsync(sentinel, replicas, pausedAt, options).ConfigureAwait(false);
            activity?.AddEvent(new ActivityEvent("promoted"));

            // Demote the old primary now, because Sentinel would do so only ten seconds later. The old primary then
            // refuses the paused writes, and the clients send them to the new one.
            var (host, port) = NodeAddress.HostAndPort(promoted.Node);
            await TryAsync(primary, LogLevel.Warning, "Sentinel will demote the server later.", "REPLICAOF", host, port)
                .ConfigureAwait(false);

            // Durable writes wait for the other replicas, and Sentinel would move them only about a second later.
            var moves = replicas
                .Where(replica => replica != promoted)
                .Select(replica => TryAsync(replica, LogLevel.Warning, "Sentinel will move it later.", "REPLICAOF", host, port));
            await Task.WhenAll(moves).ConfigureAwait(false);
            return (promoted, _clock.GetElapsedTime(pausedAt));
        }
        catch (Exception e) when (promoted is null)
        {
            _logger.LogWarning("The switchover from {Primary} failed: {Reason}", Format(primary.Node), e.Message);
            throw;
        }
        finally
        {
            await TryAsync(primary, LogLevel.Warning, "Writes resume when the pause expires.", "CLIENT", "UNPAUSE")
                .ConfigureAwait(false);
            if (promoted is null)
            {
                await TryAsync(primary, LogLevel.Debug, "The key will expire.", "DEL", PrimaryFollower.SwitchoverKey)
                    .ConfigureAwait(false);
            }
        }
    }

    private async Task WaitForCatchUpAsync(
        NodeLink primary,
        List<NodeLink> replicas,
        long pausedAt,
        PlannedSwitchoverOptions options,
        CancellationToken cancellationToken)
    {
        var offset = await ReadOffsetAsync(primary).ConfigureAwait(false);
        foreach (var replica in replicas)
        {
            while (await ReadOffsetAsync(replica).ConfigureAwait(false) < offset)
            {
                ThrowIfTooLate(pausedAt, options, $"replica {Format(replica.Node)} did not catch up");
                await Task.Delay(s_pollInterval, _clock, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private static async Task<long> ReadOffsetAsync(NodeLink server)
    {
        var role = await NodeRole.ReadAsync(server, CancellationToken.None).ConfigureAwait(false);
        return role.Offset;
    }

    private void ThrowIfTooLate(long pausedAt, PlannedSwitchoverOptions options, string reason)
    {
        // The promotion needs the second half of the pause. If it came later, the old primary would accept writes and
        // then lose them.
        var elapsed = _clock.GetElapsedTime(pausedAt);
        if (elapsed > options.MaxPause / 2)
        {
            throw new SwitchoverException(
                $"The switchover was stopped after {elapsed.TotalMilliseconds:0} ms: {reason}. "
                + "Writes continue on the old primary.");
        }
    }

    private async Task RequestFailoverAsync(SentinelMonitor sentinel)
    {
        try
        {
            await sentinel.Link.ExecuteAsync(CancellationToken.None, "SENTINEL", "FAILOVER", _service)
                .ConfigureAwait(false);
        }
        catch (RedisServerException e)
        {
            throw new SwitchoverException(
                $"Sentinel {Format(sentinel.Node)} refused to promote a replica: {e.Message}",
                promoted: false,
                e);
        }
        catch (Exception e) when (e is IOException or TimeoutException)
        {
            _logger.LogWarning(
                "Sentinel {Sentinel} did not reply, but may still promote a replica, so writes stay paused. {Reason}",
                Format(sentinel.Node),
                e.Message);
        }
    }

    private async Task<NodeLink> WaitForPromotionAsync(
        SentinelMonitor sentinel,
        List<NodeLink> replicas,
        long pausedAt,
        PlannedSwitchoverOptions options)
    {
        while (true)
        {
            var promoted = await FindPromotedAsync(replicas).ConfigureAwait(false);
            if (promoted is not null)
            {
                return promoted;
            }

            // The Sentinel cannot be stopped, so keep writes paused for as long as possible.
            if (_clock.GetElapsedTime(pausedAt) > options.MaxPause * 0.9)
            {
                throw new SwitchoverException(
                    $"Sentinel {Format(sentinel.Node)} has not promoted a replica within "
                    + $"{options.MaxPause.TotalMilliseconds:0} ms, "
                    + "but may still do so. In that case, "
                    + "the writes that the old primary accepts from now on will be lost. "
                    + "Check which node is the primary before you try again.");
            }

            await Task.Delay(s_pollInterval, _clock, CancellationToken.None).ConfigureAwait(false);
        }
    }

    private static async Task<NodeLink?> FindPromotedAsync(List<NodeLink> replicas)
    {
        foreach (var replica in replicas)
        {
            try
            {
                var role = await NodeRole.ReadAsync(replica).ConfigureAwait(false);
                if (role.IsPrimary)
                {
                    return replica;
                }
            }
            catch (Exception e) when (e is TimeoutException || RedisFailure.Of(e) != RedisFailureKind.Final)
            {
                // A replica closes all connections when it is promoted. The next call checks it again.
            }
        }

        return null;
    }

    /// <summary>Sends a command that the switchover can succeed without. A failure is only logged.</summary>
    private async Task TryAsync(NodeLink server, LogLevel level, string consequence, params object[] command)
    {
        try
        {
            await server.ExecuteAsync(CancellationToken.None, command).ConfigureAwait(false);
        }
        catch (Exception e) when (e.IsRedisError())
        {
            _logger.Log(
                level,
                "{Command} failed on {Server}: {Reason} {Consequence}",
                command[0],
                server.Name,
                e.Message,
                consequence);
        }
    }

    /// <summary>Waits until all Sentinels that answer report the new primary and the end of the failover.</summary>
    private async Task WaitForAgreementAsync(
        List<SentinelMonitor> sentinels,
        int majority,
        NodeLink promoted,
        PlannedSwitchoverOptions options,
        long start)
    {
        while (true)
        {
            var answers = await Task.WhenAll(sentinels.Select(sentinel => sentinel.RefreshAsync()))
                .ConfigureAwait(false);
            var views = answers.OfType<SentinelView>().ToList();
            var hasMajority = views.DistinctBy(view => view.Id).Count() >= majority;
            if (hasMajority && views.TrueForAll(view => view.Primary.Equals(promoted.Node) && view.Flags == "master"))
            {
                return;
            }

            if (_clock.GetElapsedTime(start) > options.MaxPause + PlannedSwitchoverOptions.AgreementTimeout)
            {
                throw new SwitchoverException(
                    $"{Format(promoted.Node)} was promoted, but not all Sentinels report it as the primary after "
                    + $"{_clock.GetElapsedTime(start).TotalSeconds:0} s.",
                    promoted: true);
            }

            await Task.Delay(10 * s_pollInterval, _clock).ConfigureAwait(false);
        }
    }

    private NodeLink LinkTo(EndPoint node, List<NodeLink> links)
    {
        var link = new NodeLink(node, reachedAt: null, _options, s_replyTimeout);
        links.Add(link);
        return link;
    }

    private static string Format(EndPoint node) => EndPointCollection.ToString(node);
}
