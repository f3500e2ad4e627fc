using System.Net;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Pauses writes until all replicas have caught up and a Sentinel has promoted one of them.</summary>
/// <remarks>
/// With <c>SENTINEL FAILOVER</c> alone, the old primary would accept writes for about ten more seconds, and lose them.
/// The Redis command <c>FAILOVER</c> loses no writes, but the Sentinels then consider the old primary down and start
/// another failover.
/// </remarks>
internal sealed class SentinelSwitchover(
    string service,
    TimeSpan maxPause,
    ConfigurationOptions options,
    ILogger logger,
    TimeProvider clock) : SwitchoverProcedure(options, logger, clock)
{
    private const string Key = SentinelFollower.SwitchoverKey;

    private readonly SentinelRoster _roster = new();
    private readonly List<SentinelMonitor> _sentinels = [];

    // The Sentinel that promotes the replica.
    private SentinelMonitor _leader = null!;

    protected override async Task<NodeLink> FindServersAsync(CancellationToken cancellationToken)
    {
        await FindSentinelsAsync().ConfigureAwait(false);
        _leader = ChooseLeader();
        var primary = LinkTo(_leader.View!.Primary);
        var role = await NodeRole.ReadAsync(primary, cancellationToken).ConfigureAwait(false);
        if (!role.IsPrimary)
        {
            throw new SwitchoverException($"{primary.Name} is no longer the primary. Try again.");
        }

        Replicas.AddRange(role.Replicas.Select(LinkTo));
        return primary;
    }

    protected override async Task<(NodeLink, TimeSpan)> PromoteAsync(NodeLink primary, CancellationToken cancellationToken)
    {
        ThrowIfStaleReplicaCanWin();
        var canary = await primary.OpenAsync(cancellationToken).ConfigureAwait(false);
        Connections.Add(canary);
        var announcement = await AnnounceAsync(primary).ConfigureAwait(false);

        var pausedAt = Clock.GetTimestamp();
        NodeLink? promoted = null;
        try
        {
            // The pause ends automatically, even if this instance fails. The promotion must happen before that.
            // Otherwise, the old primary would accept writes and lose them.
            await primary.ExecuteAsync(CancellationToken.None, "CLIENT", "PAUSE", (long)maxPause.TotalMilliseconds, "WRITE")
                .ConfigureAwait(false);

            // The canary changes nothing, even if the server accepts it.
            await canary.WriteAsync(cancellationToken, ["SET", Key, announcement, "XX", "KEEPTTL"]).ConfigureAwait(false);
            await WaitForCatchUpAsync(primary, pausedAt, cancellationToken).ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();

            // The Sentinel can promote a replica at any time from now on, so cancellation no longer has an effect.
            promoted = await FailOverAsync(pausedAt).ConfigureAwait(false);

            // Sentinel would demote the old primary ten seconds later, and move the other replicas one second later.
            // The old primary must refuse the paused writes, and durable writes wait for the other replicas.
            var (host, port) = NodeAddress.HostAndPort(promoted.Node);
            var moves = Replicas.Prepend(primary)
                .Where(server => server != promoted)
                .Select(server => TryAsync(server, LogLevel.Warning, "Sentinel will move it later.", "REPLICAOF", host, port));
            await Task.WhenAll(moves).ConfigureAwait(false);
        }
        finally
        {
            await TryAsync(primary, LogLevel.Warning, "Writes resume when the pause expires.", "CLIENT", "UNPAUSE")
                .ConfigureAwait(false);
            if (promoted is null)
            {
                await TryAsync(primary, LogLevel.Debug, "The key will expire.", "DEL", Key)
                    .ConfigureAwait(false);
            }
        }

        var paused = Clock.GetElapsedTime(pausedAt);

        // Saving the new role waits for the disk, so do it after writes have resumed.
        await TryAsync(
            primary,
            LogLevel.Information,
            "If the server restarts before Sentinel notices its role, it starts as a primary.",
            "CONFIG",
            "REWRITE").ConfigureAwait(false);
        if (!await WasRejectedByReplicaAsync(canary).ConfigureAwait(false))
        {
            throw new SwitchoverException(
                $"{promoted.Name} was promoted, but the old primary {primary.Name} may have accepted writes "
                + "before it became a replica. "
                + "Those writes may be lost.",
                promoted: true);
        }

        return (promoted, paused);
    }

    protected override async Task<bool> IsAgreedAsync(NodeLink promoted)
    {
        var answers = await Task.WhenAll(_sentinels.Select(sentinel => sentinel.RefreshAsync())).ConfigureAwait(false);
        var views = answers.OfType<SentinelView>().DistinctBy(view => view.Id).ToList();
        return views.Count >= _roster.Majority
            && views.TrueForAll(view => view.Primary.Equals(promoted.Node) && view.Flags == "master");
    }

    private static string Format(EndPoint node) => EndPointCollection.ToString(node);

    /// <summary>Connects to the configured Sentinels, and to all others that they report.</summary>
    private async Task FindSentinelsAsync()
    {
        var unvisited = Options.EndPoints.ToList();
        while (unvisited.Count > 0)
        {
            var opened = unvisited.ConvertAll(
                node => new SentinelMonitor(Options, node, service, Clock, onMessage: null));
            _sentinels.AddRange(opened);
            Connections.AddRange(opened);
            await Task.WhenAll(opened.Select(sentinel => sentinel.RefreshAsync())).ConfigureAwait(false);

            var answers = _sentinels
                .Where(sentinel => sentinel.View is not null)
                .Select(sentinel => (sentinel.Node, sentinel.View!));
            _roster.Refresh([.. answers], TimeSpan.Zero);
            unvisited = [.. _roster.Unreachable.Except(_sentinels.Select(sentinel => sentinel.Node))];
        }
    }

    private SentinelMonitor ChooseLeader()
    {
        var answered = _sentinels
            .Where(sentinel => sentinel.View is not null)
            .DistinctBy(sentinel => sentinel.View!.Id)
            .ToList();
        if (answered.Count == 0)
        {
            throw new SwitchoverException("No Sentinel answers. Check the addresses and the credentials.");
        }

        if (answered.Count < _roster.Majority)
        {
            throw new SwitchoverException(
                $"Only {answered.Count} Sentinels answer, but at least {_roster.Majority} must agree on the new primary.");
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
        return answered.Find(
            sentinel => sentinel.View!.Epoch == newest.View.Epoch && sentinel.View.Obstacle is null)
            ?? throw new SwitchoverException(
                "No Sentinel can start a failover. Each one lacks a quorum or is in TILT mode.");
    }

    /// <summary>Only connected replicas catch up during the pause, but Sentinel also considers the others.</summary>
    private void ThrowIfStaleReplicaCanWin()
    {
        var candidates = _leader.View!.Replicas.Where(replica => replica.IsCandidate).ToList();
        var connected = candidates.FindAll(candidate => Replicas.Exists(link => link.Node.Equals(candidate.Node)));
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
    private async Task<string> AnnounceAsync(NodeLink primary)
    {
        // The address alone is not sufficient, because a server can become the primary again before the key of its last
        // switchover expires.
        var announcement = FormattableString.Invariant($"{primary.Name} {_leader.View!.Epoch}");
        var expiry = (2 * (long)maxPause.TotalMilliseconds) + 10_000;

        // Any other value is left over from an earlier switchover and can be overwritten.
        // GET comes before SET, so that a refused switchover does not reset the key's expiry.
        var previous = await primary.ExecuteAsync(CancellationToken.None, "GET", Key).ConfigureAwait(false);
        if (!announcement.Equals(previous))
        {
            previous = await primary.ExecuteAsync(CancellationToken.None, "SET", Key, announcement, "PX", expiry, "GET")
                .ConfigureAwait(false);
        }

        if (announcement.Equals(previous))
        {
            throw new SwitchoverException(
                $"Another switchover is already replacing the primary {primary.Name}. Try again in a moment.");
        }

        return announcement;
    }

    /// <summary>
    /// Reads the reply to the canary: a write that was sent when the pause began. A <c>READONLY</c> error proves that
    /// writes stayed paused until the old primary had become a replica. Otherwise, the pause expired, someone ended it,
    /// or the server failed.
    /// </summary>
    private async Task<bool> WasRejectedByReplicaAsync(RespStream canary)
    {
        using var deadline = new CancellationTokenSource(maxPause + ReplyTimeout);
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

    private async Task WaitForCatchUpAsync(NodeLink primary, long pausedAt, CancellationToken cancellationToken)
    {
        var target = await NodeRole.ReadAsync(primary, CancellationToken.None).ConfigureAwait(false);
        while (true)
        {
            var roles = await Task.WhenAll(Replicas.Select(replica => NodeRole.ReadAsync(replica))).ConfigureAwait(false);

            // The promotion needs the second half of the pause. If it came later, the old primary would accept writes and
            // then lose them.
            if (Clock.GetElapsedTime(pausedAt) > maxPause / 2)
            {
                throw new SwitchoverException(
                    $"The replicas did not catch up within {maxPause.TotalMilliseconds / 2:0} ms. Writes continue on the old primary.");
            }

            if (roles.All(role => role.Offset >= target.Offset))
            {
                return;
            }

            await Task.Delay(PollInterval, Clock, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<NodeLink> FailOverAsync(long pausedAt)
    {
        try
        {
            await _leader.Link.ExecuteAsync(CancellationToken.None, "SENTINEL", "FAILOVER", service)
                .ConfigureAwait(false);
        }
        catch (RedisServerException e)
        {
            throw new SwitchoverException(
                $"Sentinel {Format(_leader.Node)} refused to promote a replica: {e.Message}",
                promoted: false,
                e);
        }
        catch (Exception e) when (e is IOException or TimeoutException)
        {
            Logger.LogWarning(
                "Sentinel {Sentinel} did not reply, but may still promote a replica, so writes stay paused. {Reason}",
                Format(_leader.Node),
                e.Message);
        }

        // The Sentinel cannot be stopped, so keep writes paused for as long as possible.
        return await WaitForPromotionAsync(pausedAt, maxPause * 0.9).ConfigureAwait(false)
            ?? throw new SwitchoverException(
                $"Sentinel {Format(_leader.Node)} has not promoted a replica within {maxPause.TotalMilliseconds:0} ms, "
                + "but may still do so. In that case, the writes that the old primary accepts from now on will be lost. "
                + "Check which node is the primary before you try again.");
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
            Logger.Log(
                level,
                "{Command} failed on {Server}: {Reason} {Consequence}",
                command[0],
                server.Name,
                e.Message,
                consequence);
        }
    }
}
