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

    private readonly ConfigurationOptions _options;
    private readonly string _service;
    private readonly ILogger _logger;

    /// <summary>
    /// Initializes a new instance of the <see cref="PlannedSwitchover"/> class. <see cref="RunAsync"/> connects to the servers.
    /// </summary>
    /// <param name="options">The addresses of the Sentinels, the service name, and the credentials.</param>
    /// <param name="logger">The logger.</param>
    /// <exception cref="ArgumentException">The options have no service name.</exception>
    public PlannedSwitchover(ConfigurationOptions options, ILogger<PlannedSwitchover> logger)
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
        using var activity = CoordinationDiagnostics.ActivitySource.StartActivity("redis switchover", ActivityKind.Client);
        activity?.SetTag("db.system.name", "redis");
        var began = Stopwatch.GetTimestamp();
        var links = new List<SentinelLink>();
        var probes = new List<NodeProbe>();
        try
        {
            var majority = await FindSentinelsAsync(links).ConfigureAwait(false);
            var (from, sentinel) = await FindPrimaryAsync(links, majority).ConfigureAwait(false);
            activity?.SetTag("redis.failover.from", EndPointCollection.ToString(from));
            var primary = await OpenAsync(from, probes, cancellationToken).ConfigureAwait(false);
            var replicas = await FindReplicasAsync(primary, options, probes, cancellationToken).ConfigureAwait(false);
            var canary = await NodeConnection.OpenAsync(from, reachedAt: null, _options, s_probe, cancellationToken).ConfigureAwait(false);
            await using var canaryScope = canary.ConfigureAwait(false);
            var (to, paused) = await SwitchAsync(sentinel, primary, canary, replicas, options, activity, cancellationToken)
                .ConfigureAwait(false);
            await KeepRoleAsync(primary).ConfigureAwait(false);
            activity?.SetTag("redis.failover.to", EndPointCollection.ToString(to.Node));
            if (!await WasRejectedByReplicaAsync(canary, options.MaxPause + s_probe).ConfigureAwait(false))
            {
                throw new SwitchoverException(
                    $"{Text(to.Node)} was promoted, but the old primary {Text(from)} may have accepted writes before it became a replica. "
                    + "Those writes may be lost.", promoted: true);
            }
            await WaitForAgreementAsync(links, majority, to, options, began).ConfigureAwait(false);
            var result = new PlannedSwitchoverResult(from, to.Node, paused, Stopwatch.GetElapsedTime(began));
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
    private async Task<int> FindSentinelsAsync(List<SentinelLink> links)
    {
        var roster = new SentinelRoster();
        var left = _options.EndPoints.ToList();
        while (left.Count > 0)
        {
            var opened = await Task.WhenAll(left.Select(e => SentinelLink.OpenAsync(_options, e, _service, _options.Tunnel,
                static (_, _, _) => { }))).ConfigureAwait(false);
            links.AddRange(opened);
            await Task.WhenAll(opened.Select(l => l.RefreshAsync())).ConfigureAwait(false);
            roster.Refresh([.. links.Where(l => l.View is not null).Select(l => (l.Node, l.View!))], TimeSpan.Zero);
            left = [.. roster.Unreachable.Except(links.Select(l => l.Node))];
        }
        return roster.Majority;
    }

    private static async Task<(EndPoint Primary, SentinelLink Sentinel)> FindPrimaryAsync(List<SentinelLink> links, int majority)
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
        var able = Array.FindAll(answered, l => l.View!.Epoch == newest.View!.Epoch);
        var can = await Task.WhenAll(able.Select(l => l.CanFailOverAsync())).ConfigureAwait(false);
        return Array.IndexOf(can, true) is >= 0 and var first
            ? (newest.View!.Primary, able[first])
            : throw new SwitchoverException("No Sentinel can start a failover. Each one lacks a quorum or is in TILT mode.");
    }

    private async Task<List<NodeProbe>> FindReplicasAsync(NodeProbe primary, PlannedSwitchoverOptions options, List<NodeProbe> probes,
        CancellationToken cancellationToken)
    {
        var role = await primary.Database.ExecuteAsync("ROLE").ConfigureAwait(false);
        if ((string?)role[0] != "master")
        {
            throw new SwitchoverException($"{Text(primary.Node)} is no longer the primary. Try again.");
        }
        var replicas = new List<NodeProbe>();
        foreach (var replica in (RedisResult[])role[2]!)
        {
            if (NodeAddress.Parse((string?)replica[0], (string?)replica[1]) is { } node)
            {
                replicas.Add(await OpenAsync(node, probes, cancellationToken).ConfigureAwait(false));
            }
        }
        if (replicas.Count == 0)
        {
            throw new SwitchoverException($"{Text(primary.Node)} has no replica that could replace it.");
        }
        foreach (var replica in replicas)
        {
            var (isPrimary, isLinked, offset) = await replica.RoleAsync().ConfigureAwait(false);
            var lag = (await primary.RoleAsync().ConfigureAwait(false)).Offset - offset;
            if (isPrimary || !isLinked || lag > PlannedSwitchoverOptions.MaxLagBytes)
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
    private static async Task AnnounceAsync(NodeProbe primary, string announcement, TimeSpan expiry)
    {
        // Any other value is left over from an earlier switchover and can be overwritten.
        // GET comes before SET, so that a refused switchover does not reset the key's expiry.
        if (await primary.Database.StringGetAsync(PrimaryFollower.SwitchoverKey).ConfigureAwait(false) == announcement
            || await primary.Database.StringSetAndGetAsync(PrimaryFollower.SwitchoverKey, announcement, expiry)
                .ConfigureAwait(false) == announcement)
        {
            throw new SwitchoverException(
                $"Another switchover is already replacing the primary {Text(primary.Node)}. Try again in a moment.");
        }
    }

    /// <summary>
    /// Reads the reply to the canary: a write that was sent when the pause began. A <c>READONLY</c> error proves that writes stayed paused
    /// until the old primary had become a replica. Otherwise, the pause expired, someone ended it, or the server failed.
    /// </summary>
    private static async Task<bool> WasRejectedByReplicaAsync(NodeConnection canary, TimeSpan bound)
    {
        using var deadline = new CancellationTokenSource(bound);
        try
        {
            await canary.Stream.ReadAsync(deadline.Token).ConfigureAwait(false);
            return false;
        }
        catch (Exception e) when (e is OperationCanceledException || e.IsRedisError())
        {
            return e is RedisServerException { Kind: RedisErrorKind.ReadOnly };
        }
    }

    private async Task<(NodeProbe To, TimeSpan Paused)> SwitchAsync(
        SentinelLink sentinel, NodeProbe primary, NodeConnection canary, List<NodeProbe> replicas, PlannedSwitchoverOptions options,
        Activity? activity, CancellationToken cancellationToken)
    {
        var longest = (long)options.MaxPause.TotalMilliseconds;
        // The address alone is not sufficient, because a server can become the primary again before the key of its last switchover expires.
        var announcement = FormattableString.Invariant($"{Text(primary.Node)} {sentinel.View!.Epoch}");
        await AnnounceAsync(primary, announcement, TimeSpan.FromMilliseconds((2 * longest) + 10_000)).ConfigureAwait(false);
        var paused = Stopwatch.GetTimestamp();
        NodeProbe? promoted = null;
        try
        {
            // The pause ends automatically, even if this process fails. The promotion must happen before that. Otherwise, the old primary
            // would accept writes and lose them.
            await primary.Database.ExecuteAsync("CLIENT", "PAUSE", longest, "WRITE").ConfigureAwait(false);
            activity?.AddEvent(new ActivityEvent("paused"));
            // The canary changes nothing, even if the server accepts it.
            await canary.Stream.WriteAsync(cancellationToken, ["SET", PrimaryFollower.SwitchoverKey, announcement, "XX", "KEEPTTL"])
                .ConfigureAwait(false);
            var offset = (await primary.RoleAsync().ConfigureAwait(false)).Offset;
            foreach (var replica in replicas)
            {
                while ((await replica.RoleAsync().ConfigureAwait(false)).Offset < offset)
                {
                    ThrowIfTooLate($"replica {Text(replica.Node)} did not catch up");
                    await Task.Delay(s_look, cancellationToken).ConfigureAwait(false);
                }
            }
            activity?.AddEvent(new ActivityEvent("caught up"));
            ThrowIfTooLate("the replicas took too long to catch up");
            cancellationToken.ThrowIfCancellationRequested();
            try
            {
                await sentinel.FailOverAsync().ConfigureAwait(false);
            }
            catch (RedisServerException e)
            {
                throw new SwitchoverException(
                    $"Sentinel {Text(sentinel.Node)} refused to promote a replica: {e.Message}", promoted: false, e);
            }
            catch (Exception e) when (RedisFailure.Of(e) == RedisFailureKind.Unknown)
            {
                _logger.LogWarning("Sentinel {Sentinel} did not reply, but may still promote a replica, so writes stay paused. {Reason}",
                    Text(sentinel.Node), e.Message);
            }
            // The Sentinel can promote a replica at any time from now on, so cancellation no longer has an effect.
            while ((promoted = await FindPromotedAsync(replicas).ConfigureAwait(false)) is null)
            {
                // The Sentinel cannot be stopped, so keep writes paused for as long as possible.
                if (Stopwatch.GetElapsedTime(paused) > options.MaxPause * 0.9)
                {
                    throw new SwitchoverException(
                        $"Sentinel {Text(sentinel.Node)} has not promoted a replica within {options.MaxPause.TotalMilliseconds:0} ms, "
                        + "but may still do so. In that case, the writes that the old primary accepts from now on will be lost. "
                        + "Check which node is the primary before you try again.");
                }
                await Task.Delay(s_look, CancellationToken.None).ConfigureAwait(false);
            }
            activity?.AddEvent(new ActivityEvent("promoted"));
            // Demote the old primary now, because Sentinel would do so only ten seconds later. The old primary then refuses the paused
            // writes, and the clients send them to the new one.
            await DemoteAsync(primary, promoted).ConfigureAwait(false);
            return (promoted, Stopwatch.GetElapsedTime(paused));
        }
        catch (Exception e) when (promoted is null)
        {
            _logger.LogWarning("The switchover from {Primary} failed: {Reason}", Text(primary.Node), e.Message);
            throw;
        }
        finally
        {
            await ResumeAsync(primary, promoted ?? primary).ConfigureAwait(false);
        }

        void ThrowIfTooLate(string what)
        {
            // The promotion needs the second half of the pause. If it came later, the old primary would accept writes and then lose them.
            if (Stopwatch.GetElapsedTime(paused) > options.MaxPause / 2)
            {
                throw new SwitchoverException(
                    $"The switchover was stopped after {Stopwatch.GetElapsedTime(paused).TotalMilliseconds:0} ms: {what}. "
                    + "Writes continue on the old primary.");
            }
        }
    }

    private static async Task<NodeProbe?> FindPromotedAsync(List<NodeProbe> replicas)
    {
        foreach (var replica in replicas)
        {
            try
            {
                if (await replica.IsPrimaryAsync().ConfigureAwait(false))
                {
                    return replica;
                }
            }
            catch (Exception e) when (RedisFailure.Of(e) != RedisFailureKind.Final)
            {
                // A replica closes all connections when it is promoted. The next call checks it again.
            }
        }
        return null;
    }

    private async Task DemoteAsync(NodeProbe former, NodeProbe promoted)
    {
        var (host, port) = promoted.Node switch
        {
            IPEndPoint ip => (ip.Address.ToString(), ip.Port),
            DnsEndPoint name => (name.Host, name.Port),
            _ => throw new SwitchoverException($"Unsupported endpoint type: {promoted.Node}.", promoted: true),
        };
        try
        {
            await former.Database.ExecuteAsync("REPLICAOF", host, port).ConfigureAwait(false);
        }
        catch (Exception e) when (e.IsRedisError())
        {
            // The server may have failed. Sentinel will demote it when it is available again.
            _logger.LogWarning("Could not demote {Primary}. Sentinel will do so later. {Reason}", Text(former.Node), e.Message);
        }
    }

    /// <summary>
    /// Saves the new role of the old primary in the server's configuration file. Otherwise, the server would start as a primary again if
    /// it restarted before Sentinel noticed the new role.
    /// </summary>
    /// <remarks>Call this after writes have resumed, because it waits for the disk. The switchover succeeds even if this fails.</remarks>
    private async Task KeepRoleAsync(NodeProbe former)
    {
        try
        {
            await former.Database.ExecuteAsync("CONFIG", "REWRITE").ConfigureAwait(false);
        }
        catch (RedisServerException e)
        {
            _logger.LogDebug(e, "{Primary} could not save its new role in its configuration file.", Text(former.Node));
        }
        catch (Exception e) when (e.IsRedisError())
        {
            _logger.LogWarning("{Primary} may not have saved its new role in its configuration file: {Reason}",
                Text(former.Node), e.Message);
        }
    }

    private async Task ResumeAsync(NodeProbe former, NodeProbe current)
    {
        try
        {
            await former.Database.ExecuteAsync("CLIENT", "UNPAUSE").ConfigureAwait(false);
        }
        catch (Exception e) when (e.IsRedisError())
        {
            _logger.LogWarning("Could not resume writes on {Primary}. They resume automatically when the pause times out. {Reason}",
                Text(former.Node), e.Message);
        }
        if (ReferenceEquals(former, current))
        {
            try
            {
                await current.Database.KeyDeleteAsync(PrimaryFollower.SwitchoverKey).ConfigureAwait(false);
            }
            catch (Exception e) when (e.IsRedisError())
            {
                _logger.LogDebug(e, "Could not delete the switchover key. It expires automatically.");
            }
        }
    }

    /// <summary>Waits until all Sentinels that answer report the new primary and the end of the failover.</summary>
    private static async Task WaitForAgreementAsync(List<SentinelLink> links, int majority, NodeProbe promoted,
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
            if (Stopwatch.GetElapsedTime(began) > options.MaxPause + PlannedSwitchoverOptions.AgreementTimeout)
            {
                throw new SwitchoverException(
                    $"{Text(promoted.Node)} was promoted, but not all Sentinels report it as the primary after "
                    + $"{Stopwatch.GetElapsedTime(began).TotalSeconds:0} s.", promoted: true);
            }
            await Task.Delay(10 * s_look).ConfigureAwait(false);
        }
    }

    private async Task<NodeProbe> OpenAsync(EndPoint node, List<NodeProbe> probes, CancellationToken cancellationToken)
    {
        var probe = await NodeProbe.OpenAsync(_options, node, _options.Tunnel, s_probe, cancellationToken).ConfigureAwait(false);
        probes.Add(probe);
        return probe;
    }

    private static string Text(EndPoint node) => EndPointCollection.ToString(node);
}
