using System.Diagnostics;
using System.Net;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Promotes a replica without losing a write, for example before maintenance. It pauses writes, waits until all replicas have caught up,
/// and lets a Sentinel promote one of them. The old primary becomes a replica.
/// </summary>
/// <remarks>
/// <para>
/// Writes from this library wait during the switchover and then continue on the new primary. To announce the switchover, the call sets the
/// key <c>redis:switchover</c>, which expires after some seconds. Writes from other clients wait too, but then fail with a <c>READONLY</c>
/// error. If the switchover fails before the promotion, all writes continue on the old primary.
/// </para>
/// <para>
/// Do not use <c>SENTINEL FAILOVER</c> for this purpose. The old primary would accept writes for about ten more seconds, and lose them
/// when it becomes a replica. The Redis command <c>FAILOVER</c> loses no writes, but the Sentinels then consider the old primary down and
/// start another failover.
/// </para>
/// <para>Safe for concurrent use. If two switchovers start at the same time, one of them fails before it pauses writes.</para>
/// </remarks>
public sealed class PlannedSwitchover
{
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_probe = TimeSpan.FromSeconds(1);

    private readonly TimeProvider _clock;
    private readonly ConfigurationOptions _options;
    private readonly string _service;
    private readonly ILogger _logger;

    /// <summary>
    /// Initializes a new instance of the <see cref="PlannedSwitchover"/> class. <see cref="RunAsync"/> connects to the servers.
    /// </summary>
    /// <param name="options">The addresses of the Sentinels, the service name, and the credentials.</param>
    /// <param name="logger">The logger.</param>
    /// <param name="clock">The clock for pauses and time limits; null for the system clock.</param>
    /// <exception cref="ArgumentException">The options have no service name.</exception>
    public PlannedSwitchover(ConfigurationOptions options, ILogger<PlannedSwitchover> logger, TimeProvider? clock = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(logger);
        if (string.IsNullOrEmpty(options.ServiceName))
        {
            throw new ArgumentException("A switchover needs Sentinels, but the connection string has no serviceName.", nameof(options));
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
    /// The token to monitor for cancellation requests. It has no effect once a Sentinel has been asked to promote a replica.
    /// </param>
    /// <returns>The old primary, the new primary, and the time for which writes were paused.</returns>
    /// <exception cref="SwitchoverException">
    /// The switchover failed, or it may have lost writes. <see cref="SwitchoverException.Promoted"/> is true if a replica is known to have
    /// been promoted.
    /// </exception>
    /// <exception cref="OperationCanceledException">
    /// The switchover was cancelled before the promotion. Writes continue on the old primary.
    /// </exception>
    public async Task<PlannedSwitchoverResult> RunAsync(PlannedSwitchoverOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        options ??= new PlannedSwitchoverOptions();
        options.Validate();
        using var activity = CoordinationDiagnostics.StartClientSpan("redis switchover");
        var began = _clock.GetTimestamp();
        var links = new List<SentinelMonitor>();
        var probes = new List<NodeLink>();
        try
        {
            var majority = await FindSentinelsAsync(links).ConfigureAwait(false);
            var (from, sentinel) = FindPrimary(links, majority);
            activity?.SetTag("redis.failover.from", EndPointCollection.ToString(from));
            var primary = LinkTo(from, probes);
            var replicas = await FindReplicasAsync(primary, probes, cancellationToken).ConfigureAwait(false);
            var canary = await primary.OpenAsync(cancellationToken).ConfigureAwait(false);
            await using var canaryScope = canary.ConfigureAwait(false);
            var (to, paused) = await SwitchAsync(sentinel, primary, canary, replicas, options, activity, cancellationToken)
                .ConfigureAwait(false);
            // Saving the new role waits for the disk, so do it after writes have resumed.
            await TryAsync(primary, LogLevel.Information, "If the server restarts before Sentinel notices its role, it starts as a primary.",
                "CONFIG", "REWRITE").ConfigureAwait(false);
            activity?.SetTag("redis.failover.to", EndPointCollection.ToString(to.Node));
            if (!await WasRejectedByReplicaAsync(canary, options.MaxPause + s_probe).ConfigureAwait(false))
            {
                throw new SwitchoverException(
                    $"{Text(to.Node)} was promoted, but the old primary {Text(from)} may have accepted writes before it became a replica. "
                    + "Those writes may be lost.", promoted: true);
            }
            await WaitForAgreementAsync(links, majority, to, options, began).ConfigureAwait(false);
            var result = new PlannedSwitchoverResult(from, to.Node, paused, _clock.GetElapsedTime(began));
            _logger.LogInformation("{To} has replaced {From} as the primary. Writes were paused for {Paused:0} ms.",
                EndPointCollection.ToString(result.To), EndPointCollection.ToString(result.From), result.Paused.TotalMilliseconds);
            return result;
        }
        catch (Exception e) when (e.IsRedisError())
        {
            activity.Fail(e);
            throw new SwitchoverException($"A Redis node failed during the switchover: {e.Message}", promoted: false, e);
        }
        catch (SwitchoverException e)
        {
            activity.Fail(e);
            throw;
        }
        finally
        {
            await Task.WhenAll(links.Select(l => l.DisposeAsync().AsTask())).ConfigureAwait(false);
            await Task.WhenAll(probes.Select(p => p.DisposeAsync().AsTask())).ConfigureAwait(false);
        }
    }

    /// <summary>Connects to the configured Sentinels, and to all others that they report.</summary>
    /// <returns>The number of Sentinels that form a majority.</returns>
    private async Task<int> FindSentinelsAsync(List<SentinelMonitor> links)
    {
        var roster = new SentinelRoster();
        var left = _options.EndPoints.ToList();
        while (left.Count > 0)
        {
            var opened = left.ConvertAll(node => new SentinelMonitor(_options, node, _service, _clock, onMessage: null));
            links.AddRange(opened);
            await Task.WhenAll(opened.Select(l => l.RefreshAsync())).ConfigureAwait(false);
            roster.Refresh([.. links.Where(l => l.View is not null).Select(l => (l.Node, l.View!))], TimeSpan.Zero);
            left = [.. roster.Unreachable.Except(links.Select(l => l.Node))];
        }
        return roster.Majority;
    }

    private static (EndPoint Primary, SentinelMonitor Sentinel) FindPrimary(List<SentinelMonitor> links, int majority)
    {
        var answered = links.Where(l => l.View is not null).DistinctBy(l => l.View!.Id).ToArray();
        if (answered.Length < majority)
        {
            throw new SwitchoverException(answered.Length == 0 ? "No Sentinel answers. Check the addresses and the credentials."
                : $"Only {answered.Length} Sentinels answer, but at least {majority} must agree on the new primary.");
        }
        var newest = answered.MaxBy(l => l.View!.Epoch)!;
        if (Array.Find(answered, l => !l.View!.Primary.Equals(newest.View!.Primary)) is { } other)
        {
            throw new SwitchoverException(
                $"The Sentinels report different primaries: {Text(newest.Node)} reports {Text(newest.View!.Primary)}, and "
                + $"{Text(other.Node)} reports {Text(other.View!.Primary)}. Try again in a moment.");
        }
        if (Array.Find(answered, l => l.View!.Flags != "master") is { } unsure)
        {
            throw new SwitchoverException(
                $"Sentinel {Text(unsure.Node)} reports the primary as '{unsure.View!.Flags}'. Try again when it reports only 'master'.");
        }
        // The other Sentinels ignore a promotion by a Sentinel with an older epoch. A Sentinel in TILT mode would delay the promotion by
        // half a minute.
        return Array.Find(answered, l => l.View!.Epoch == newest.View!.Epoch && l.View.Obstacle is null) is { } able
            ? (newest.View!.Primary, able)
            : throw new SwitchoverException("No Sentinel can start a failover. Each one lacks a quorum or is in TILT mode.");
    }

    private async Task<List<NodeLink>> FindReplicasAsync(NodeLink primary, List<NodeLink> probes, CancellationToken cancellationToken)
    {
        var role = await NodeRole.ReadAsync(primary, cancellationToken).ConfigureAwait(false);
        if (!role.IsPrimary)
        {
            throw new SwitchoverException($"{Text(primary.Node)} is no longer the primary. Try again.");
        }
        var replicas = role.Replicas.Select(node => LinkTo(node, probes)).ToList();
        if (replicas.Count == 0)
        {
            throw new SwitchoverException($"{Text(primary.Node)} has no replica that could replace it.");
        }
        foreach (var replica in replicas)
        {
            var (_, isLinked, offset, _) = await NodeRole.ReadAsync(replica, cancellationToken).ConfigureAwait(false);
            var lag = (await NodeRole.ReadAsync(primary, cancellationToken).ConfigureAwait(false)).Offset - offset;
            if (!isLinked || lag > PlannedSwitchoverOptions.MaxLagBytes)
            {
                throw new SwitchoverException(
                    $"Replica {Text(replica.Node)} is not ready: {(isLinked ? $"{lag} bytes behind" : "not in sync")}.");
            }
        }
        return replicas;
    }

    /// <summary>
    /// Writes the switchover key. The key announces the switchover to clients, and the new primary receives it through replication. The
    /// key is also a lock. Without it, a second switchover could end the write pause of the first.
    /// </summary>
    private static async Task AnnounceAsync(NodeLink primary, string announcement, long expiry)
    {
        // Any other value is left over from an earlier switchover and can be overwritten.
        // GET comes before SET, so that a refused switchover does not reset the key's expiry.
        const string Key = PrimaryFollower.SwitchoverKey;
        if (announcement.Equals(await primary.ExecuteAsync(CancellationToken.None, "GET", Key).ConfigureAwait(false))
            || announcement.Equals(await primary.ExecuteAsync(CancellationToken.None, "SET", Key, announcement, "PX", expiry, "GET")
                .ConfigureAwait(false)))
        {
            throw new SwitchoverException(
                $"Another switchover is already replacing the primary {Text(primary.Node)}. Try again in a moment.");
        }
    }

    /// <summary>
    /// Reads the reply to the canary: a write that was sent when the pause began. A <c>READONLY</c> error proves that writes stayed paused
    /// until the old primary had become a replica. Otherwise, the pause expired, someone ended it, or the server failed.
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
        SentinelMonitor sentinel, NodeLink primary, RespStream canary, List<NodeLink> replicas, PlannedSwitchoverOptions options,
        Activity? activity, CancellationToken cancellationToken)
    {
        var longest = (long)options.MaxPause.TotalMilliseconds;
        // The address alone is not sufficient, because a server can become the primary again before the key of its last switchover expires.
        var announcement = FormattableString.Invariant($"{Text(primary.Node)} {sentinel.View!.Epoch}");
        await AnnounceAsync(primary, announcement, (2 * longest) + 10_000).ConfigureAwait(false);
        var paused = _clock.GetTimestamp();
        NodeLink? promoted = null;
        try
        {
            // The pause ends automatically, even if this process fails. The promotion must happen before that. Otherwise, the old primary
            // would accept writes and lose them.
            await primary.ExecuteAsync(CancellationToken.None, "CLIENT", "PAUSE", longest, "WRITE").ConfigureAwait(false);
            activity?.AddEvent(new ActivityEvent("paused"));
            // The canary changes nothing, even if the server accepts it.
            await canary.WriteAsync(cancellationToken, ["SET", PrimaryFollower.SwitchoverKey, announcement, "XX", "KEEPTTL"])
                .ConfigureAwait(false);
            var offset = (await NodeRole.ReadAsync(primary, CancellationToken.None).ConfigureAwait(false)).Offset;
            foreach (var replica in replicas)
            {
                while ((await NodeRole.ReadAsync(replica, CancellationToken.None).ConfigureAwait(false)).Offset < offset)
                {
                    ThrowIfTooLate($"replica {Text(replica.Node)} did not catch up");
                    await Task.Delay(s_look, _clock, cancellationToken).ConfigureAwait(false);
                }
            }
            activity?.AddEvent(new ActivityEvent("caught up"));
            ThrowIfTooLate("the replicas took too long to catch up");
            cancellationToken.ThrowIfCancellationRequested();
            try
            {
                await sentinel.Link.ExecuteAsync(CancellationToken.None, "SENTINEL", "FAILOVER", _service).ConfigureAwait(false);
            }
            catch (RedisServerException e)
            {
                throw new SwitchoverException(
                    $"Sentinel {Text(sentinel.Node)} refused to promote a replica: {e.Message}", promoted: false, e);
            }
            catch (Exception e) when (e is IOException or TimeoutException)
            {
                _logger.LogWarning("Sentinel {Sentinel} did not reply, but may still promote a replica, so writes stay paused. {Reason}",
                    Text(sentinel.Node), e.Message);
            }
            // The Sentinel can promote a replica at any time from now on, so cancellation no longer has an effect.
            while ((promoted = await FindPromotedAsync(replicas).ConfigureAwait(false)) is null)
            {
                // The Sentinel cannot be stopped, so keep writes paused for as long as possible.
                if (_clock.GetElapsedTime(paused) > options.MaxPause * 0.9)
                {
                    throw new SwitchoverException(
                        $"Sentinel {Text(sentinel.Node)} has not promoted a replica within {options.MaxPause.TotalMilliseconds:0} ms, "
                        + "but may still do so. In that case, the writes that the old primary accepts from now on will be lost. "
                        + "Check which node is the primary before you try again.");
                }
                await Task.Delay(s_look, _clock, CancellationToken.None).ConfigureAwait(false);
            }
            activity?.AddEvent(new ActivityEvent("promoted"));
            // Demote the old primary now, because Sentinel would do so only ten seconds later. The old primary then refuses the paused
            // writes, and the clients send them to the new one.
            var (host, port) = NodeAddress.HostAndPort(promoted.Node);
            await TryAsync(primary, LogLevel.Warning, "Sentinel will demote the server later.", "REPLICAOF", host, port)
                .ConfigureAwait(false);
            return (promoted, _clock.GetElapsedTime(paused));
        }
        catch (Exception e) when (promoted is null)
        {
            _logger.LogWarning("The switchover from {Primary} failed: {Reason}", Text(primary.Node), e.Message);
            throw;
        }
        finally
        {
            await TryAsync(primary, LogLevel.Warning, "Writes resume when the pause expires.", "CLIENT", "UNPAUSE").ConfigureAwait(false);
            if (promoted is null)
            {
                await TryAsync(primary, LogLevel.Debug, "The key will expire.", "DEL", PrimaryFollower.SwitchoverKey).ConfigureAwait(false);
            }
        }

        void ThrowIfTooLate(string what)
        {
            // The promotion needs the second half of the pause. If it came later, the old primary would accept writes and then lose them.
            if (_clock.GetElapsedTime(paused) > options.MaxPause / 2)
            {
                throw new SwitchoverException(
                    $"The switchover was stopped after {_clock.GetElapsedTime(paused).TotalMilliseconds:0} ms: {what}. "
                    + "Writes continue on the old primary.");
            }
        }
    }

    private static async Task<NodeLink?> FindPromotedAsync(List<NodeLink> replicas)
    {
        foreach (var replica in replicas)
        {
            try
            {
                if ((await NodeRole.ReadAsync(replica).ConfigureAwait(false)).IsPrimary)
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
            _logger.Log(level, "{Command} failed on {Server}: {Reason} {Consequence}", command[0], server.Name, e.Message, consequence);
        }
    }

    /// <summary>Waits until all Sentinels that answer report the new primary and the end of the failover.</summary>
    private async Task WaitForAgreementAsync(List<SentinelMonitor> links, int majority, NodeLink promoted,
        PlannedSwitchoverOptions options, long began)
    {
        while (true)
        {
            var views = (await Task.WhenAll(links.Select(l => l.RefreshAsync())).ConfigureAwait(false)).OfType<SentinelView>().ToList();
            if (views.DistinctBy(v => v.Id).Count() >= majority
                && views.TrueForAll(v => v.Primary.Equals(promoted.Node) && v.Flags == "master"))
            {
                return;
            }
            if (_clock.GetElapsedTime(began) > options.MaxPause + PlannedSwitchoverOptions.AgreementTimeout)
            {
                throw new SwitchoverException(
                    $"{Text(promoted.Node)} was promoted, but not all Sentinels report it as the primary after "
                    + $"{_clock.GetElapsedTime(began).TotalSeconds:0} s.", promoted: true);
            }
            await Task.Delay(10 * s_look, _clock).ConfigureAwait(false);
        }
    }

    private NodeLink LinkTo(EndPoint node, List<NodeLink> probes)
    {
        var probe = new NodeLink(node, reachedAt: null, _options, s_probe);
        probes.Add(probe);
        return probe;
    }

    private static string Text(EndPoint node) => EndPointCollection.ToString(node);
}
