using System.Security.Cryptography;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>
/// Keeps the servers in a region in the standby role. One server, the main replica, replicates from the active region's primary. The other
/// servers replicate from the main replica. No Sentinel monitors these servers.
/// </summary>
/// <remarks>
/// Redis copies whatever its primary has, even if that primary has restarted without its data. The main replica must
/// therefore never reconnect on its own. For each connection, this class creates a password in the memory of a primary
/// that has a write permit. Once the main replica has logged in, this class removes the password from it again.
/// </remarks>
internal sealed class RegionStandby(RegionServers own, RegionServers active, RegionOptions options, ILogger logger)
{
    /// <summary>The user as which the main replica logs in to the active region.</summary>
    public const string User = "region-standby";

    // Without any password, a replica would skip the login, which a server with an open default user allows.
    private const string InvalidPassword = "invalid";

    // The problem that the current check has found.
    private string? _problem;

    /// <summary>Gets the problem that an operator must solve; null if there is none.</summary>
    public string? Attention { get; private set; }

    /// <summary>Checks the servers, and reconfigures those that do not replicate from the right server.</summary>
    /// <param name="primary">The primary of the current epoch; null if it cannot be reached.</param>
    /// <param name="epoch">The epoch of the active region.</param>
    /// <param name="isStandby">
    /// Asks the witnesses whether the region is still a standby. Called before servers or Sentinels are changed.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The state of the servers before any change.</returns>
    public async Task<IReadOnlyList<ServerState>> ReconcileAsync(
        ServerState? primary,
        long epoch,
        Func<Task<bool>> isStandby,
        CancellationToken cancellationToken)
    {
        var servers = await own.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        foreach (var server in servers.Where(s => HasPassword(s) && !IsLoggingIn(s)))
        {
            object[][] commands = [RegionServers.Credentials(User, InvalidPassword)];
            await RegionServers.ReconfigureAsync(server, epoch, commands, cancellationToken).ConfigureAwait(false);
        }

        await StopMonitoringAsync(cancellationToken, isStandby).ConfigureAwait(false);
        if (primary is null || own.HeadOf(servers) is not { } head)
        {
            return servers;
        }

        _problem = null;
        var lacksSource = !servers.Any(s => s.Link.Node.Equals(head.Primary));
        if (lacksSource && await MustWaitForSourceAsync(head, cancellationToken).ConfigureAwait(false))
        {
            return servers;
        }

        var isConnected = head.LinkState is "connected" or "sync" || IsLoggingIn(head);
        if (!isConnected || !active.AddressForOther(primary.Link).Equals(head.Primary))
        {
            await ReattachHeadAsync(head, primary, isStandby, cancellationToken).ConfigureAwait(false);
        }
        else if (head.Info.IsLinked)
        {
            var misconfigured = servers.Except([head]).Where(s => s.IsPromotable || !head.Link.Node.Equals(s.Primary));
            foreach (var server in misconfigured.Where(s => !own.MayBeAhead(s, head)))
            {
                await FollowHeadAsync(server, head, primary, cancellationToken).ConfigureAwait(false);
            }
        }

        Attention = _problem;
        return servers;
    }

    /// <summary>
    /// Returns the time by which a server's data is behind the stamp that the witnesses have recorded. Returns null if
    /// the server has no comparable data of the active region.
    /// </summary>
    public TimeSpan? LagOf(ServerState server, WitnessRecord record)
    {
        if (server.Stamp.Region != active.Name)
        {
            return null;
        }

        if (!server.Stamp.IsBefore(record.Stamp))
        {
            return TimeSpan.Zero;
        }

        var lag = TimeSpan.FromMicroseconds(Math.Abs(record.Stamp.Time - server.Stamp.Time));
        return record.Stamp.Region == active.Name ? lag : null;
    }

    /// <summary>Returns the reason why the standby is not in sync; null if it may be promoted without consent.</summary>
    public string? FindSyncProblem(IReadOnlyList<ServerState> servers, WitnessRecord record)
    {
        if (own.HeadOf(servers) is not { } head)
        {
            return "no server responds";
        }

        if (LagOf(head, record) is not { } lag)
        {
            return $"{head.Link.Name} has no current data of region '{active.Name}'";
        }

        if (lag > options.MaxLag)
        {
            return $"{head.Link.Name} lacks the writes of at least {lag.TotalSeconds:0.0} s";
        }

        return own.FindDoubtAbout(head, servers);
    }

    /// <summary>
    /// Returns the commands that release a server's data to be overwritten by the active region. The server cannot log
    /// in there until the agent attaches it.
    /// </summary>
    public object[][] FollowActive(NodeLink primary) =>
    [
        RegionServers.Credentials(User, InvalidPassword),
        RegionServers.Priority(isPromotable: false),
        RegionServers.ReplicaOf(active.AddressForOther(primary)),
        // A planned switch may have paused the server, which would then not apply what it replicates.
        ["CLIENT", "UNPAUSE"],
    ];

    /// <summary>Reads the writes that the server's own region has accepted and the primary does not have.</summary>
    /// <remarks>A replica that may have such writes is first detached from its source, which makes it a primary.</remarks>
    /// <returns>The writes; null if they are unknown, in which case the server must not be overwritten.</returns>
    public async Task<IReadOnlyList<string[]>?> DetachAndReadDivergedWritesAsync(
        ServerState server,
        ServerState primary,
        CancellationToken cancellationToken)
    {
        return Divergence.Between(server, primary, active.Name) switch
        {
            Divergence.None => [],
            Divergence.Since start => await DetachAndReadTailAsync(server, primary, start, cancellationToken).ConfigureAwait(false),
            _ => null,
        };
    }

    private static async Task<IReadOnlyList<string[]>?> DetachAndReadTailAsync(
        ServerState server,
        ServerState primary,
        Divergence.Since start,
        CancellationToken cancellationToken)
    {
        if (!server.IsPrimary)
        {
            // A replica that is not connected to its primary refuses to send its replication stream.
            await RegionServers
                .ReconfigureAsync(server, server.Epoch, [["REPLICAOF", "NO", "ONE"]], cancellationToken)
                .ConfigureAwait(false);
        }

        // When an expired permit is read, Redis deletes it. The deletion appears in the replication stream, and shows when the permit
        // expired.
        var permit = await server.Link.ExecuteAsync(cancellationToken, "GET", WritePermit.Key).ConfigureAwait(false);
        var current = await ReplicationInfo.ReadAsync(server.Link, cancellationToken).ConfigureAwait(false);
        var commands = await ReplicationTail
            .ReadAsync(server.Link, start.ReplicationId, start.Offset, current.Offset, cancellationToken)
            .ConfigureAwait(false);
        if (commands is null)
        {
            return null;
        }

        var writes = ReplicationTail.Writes(commands, isPermitted: permit is not null);
        return await OnlyDeleteMissingKeysAsync(writes, primary, cancellationToken).ConfigureAwait(false) ? [] : writes;
    }

    /// <summary>
    /// Returns true if the writes only delete keys that the primary does not have either. Both servers have then deleted the same expired
    /// keys independently.
    /// </summary>
    private static async Task<bool> OnlyDeleteMissingKeysAsync(
        IReadOnlyList<string[]> writes,
        ServerState primary,
        CancellationToken cancellationToken)
    {
        if (!writes.All(write => write is ["SELECT", "0"] || ReplicationTail.IsDeletion(write)))
        {
            return false;
        }

        var keys = writes.Where(ReplicationTail.IsDeletion).SelectMany(write => write[1..]).ToArray();
        return keys.Length > 0
            && await primary.Link.ExecuteAsync(cancellationToken, ["EXISTS", .. keys]).ConfigureAwait(false) is 0L;
    }

    /// <summary>
    /// Makes the region's Sentinels stop monitoring it. Otherwise, they would start a failover when the region's primary becomes a replica.
    /// </summary>
    public async Task StopMonitoringAsync(CancellationToken cancellationToken, Func<Task<bool>>? isStandby = null)
    {
        var sentinels = await own.ReadSentinelsAsync(cancellationToken).ConfigureAwait(false);
        var monitoring = sentinels.Where(s => s.Primary is not null).ToList();
        if (monitoring.Count > 0 && isStandby is not null && !await isStandby().ConfigureAwait(false))
        {
            return;
        }

        foreach (var sentinel in monitoring)
        {
            try
            {
                await sentinel.Link.ExecuteAsync(cancellationToken, "SENTINEL", "REMOVE", own.Region.Service)
                    .ConfigureAwait(false);
                logger.LogInformation(
                    "Sentinel {Sentinel} no longer monitors region {Region}, which is a standby.",
                    sentinel.Link.Name,
                    own.Name);
            }
            catch (RedisServerException e) when (SentinelView.MonitorsNothing(e))
            {
                // Another instance has already done this.
            }
        }
    }

    /// <summary>
    /// Checks that no Sentinel remembers a primary, before the region becomes a standby. After the next promotion, the
    /// other Sentinels start again with epoch 0, so an old configuration would win.
    /// </summary>
    /// <exception cref="RegionException">A Sentinel does not respond, or still monitors the region.</exception>
    public async Task RequireIdleSentinelsAsync(CancellationToken cancellationToken)
    {
        var sentinels = await own.ReadSentinelsAsync(cancellationToken).ConfigureAwait(false);
        if (Array.Find(sentinels, s => !s.IsIdle) is { } sentinel)
        {
            throw new RegionException(
                $"Sentinel {sentinel.Link.Name} may still monitor region '{own.Name}', and could bring back a former "
                + "primary. Start or replace that Sentinel, so that the region can become a standby.");
        }
    }

    private bool HasPassword(ServerState server)
        => own.ReplicatesFromOtherRegion(server) && server.Settings["masterauth"] != InvalidPassword;

    private bool IsLoggingIn(ServerState server)
        => HasPassword(server) && server.LinkState is "connecting" or "handshake";

    /// <summary>Returns false, and reports the problem, if the server may have writes that only a failback can save.</summary>
    private async Task<bool> TryPrepareOverwriteAsync(
        ServerState server,
        ServerState primary,
        CancellationToken cancellationToken)
    {
        // A switch, a failback or an earlier check has released the data of such a server.
        if (own.ReplicatesFromOtherRegion(server))
        {
            return true;
        }

        if (await ReadReleasedSourceAsync(server, cancellationToken).ConfigureAwait(false) is not null)
        {
            return true;
        }

        var diverged = await DetachAndReadDivergedWritesAsync(server, primary, cancellationToken).ConfigureAwait(false);
        if (diverged is not { Count: 0 })
        {
            var amount = diverged is null ? "may have" : $"has {diverged.Count}";
            ReportProblem(server, $"it {amount} writes that the active region does not have");
        }

        return diverged is { Count: 0 };
    }

    /// <summary>
    /// Returns true if the server's source is the main replica, and either that source was loading the active
    /// region's data during this check, or the server has not received its first copy.
    /// If the agent replaced that main replica now, all data would be sent between the regions a second time.
    /// </summary>
    private async Task<bool> MustWaitForSourceAsync(ServerState server, CancellationToken cancellationToken)
    {
        var source = await ReadReleasedSourceAsync(server, cancellationToken).ConfigureAwait(false);
        if (source is null)
        {
            return false;
        }

        var needsFirstCopy = server.Stamp.Region != active.Name;
        if (needsFirstCopy || source["master_sync_in_progress"] == "1")
        {
            return true;
        }

        // The source may have finished loading since this check read the servers. The next check will then find it.
        var responding = await own.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        return responding.Any(s => s.Link.Node.Equals(server.Primary));
    }

    /// <summary>
    /// Returns the <c>INFO</c> of the server's source if that source is released, which means that it replicates from
    /// the active region; otherwise, null. It is safe to overwrite the data of a released source and of its replicas.
    /// Unlike a <see cref="ServerState"/>, <c>INFO</c> can be read while the source is loading.
    /// </summary>
    private async Task<NodeFields?> ReadReleasedSourceAsync(ServerState server, CancellationToken cancellationToken)
    {
        if (own.Servers.FirstOrDefault(link => link.Node.Equals(server.Primary)) is not { } source)
        {
            return null;
        }

        var replies = await source.TryAsync(cancellationToken, ["INFO", "replication"]).ConfigureAwait(false);
        if (replies is not [string info])
        {
            return null;
        }

        var fields = NodeFields.OfInfo(info);
        var upstream = ReplicationInfo.Parse(fields).Primary;
        var isReleased = upstream is not null && !own.Region.HasServer(upstream);
        return isReleased ? fields : null;
    }

    private async Task ReattachHeadAsync(
        ServerState head,
        ServerState primary,
        Func<Task<bool>> isStandby,
        CancellationToken cancellationToken)
    {
        if (!await isStandby().ConfigureAwait(false))
        {
            return;
        }

        if (!await TryPrepareOverwriteAsync(head, primary, cancellationToken).ConfigureAwait(false))
        {
            return;
        }

        if (head.Stamp.Region != active.Name)
        {
            await RequireIdleSentinelsAsync(cancellationToken).ConfigureAwait(false);
        }

        await AttachAsync(head, primary, cancellationToken).ConfigureAwait(false);
    }

    private async Task AttachAsync(ServerState head, ServerState primary, CancellationToken cancellationToken)
    {
        var password = RandomNumberGenerator.GetHexString(32);
        var replies = await primary.Link.PipelineAsync(
            cancellationToken,
            ["ACL", "SETUSER", User, "on", "resetpass", $">{password}", "+psync", "+replconf", "+ping"],
            ["INFO", "server"]).ConfigureAwait(false);
        primary.RequireSameProcess((string)replies[1]!);

        // If the address stayed the same, the server would wait for up to a second before its next attempt.
        object[][] commands = [["REPLICAOF", "127.0.0.1", 0], .. FollowActive(primary.Link)];
        var login = RegionServers.Credentials(User, password);
        await RegionServers.ReconfigureAsync(head, primary.Epoch, commands, cancellationToken, login)
            .ConfigureAwait(false);
        logger.LogInformation(
            "{Head} now replicates from {Primary} in region {Region}.",
            head.Link.Name,
            primary.Link.Name,
            active.Name);

        var surplus = head.Info.Offset + 1 - primary.Info.SecondOffset;
        if (head.Stamp.Region == active.Name && head.Info.Id == primary.Info.SecondId && surplus > 0)
        {
            logger.LogWarning(
                "{Head} discards {Bytes} bytes that a failover in region {Region} has lost. "
                + "They contain no write that was acknowledged at level Replica or Region.",
                head.Link.Name,
                surplus,
                active.Name);
        }
    }

    private async Task FollowHeadAsync(
        ServerState server,
        ServerState head,
        ServerState primary,
        CancellationToken cancellationToken)
    {
        if (head.Link.Node.Equals(server.Primary)
            || await TryPrepareOverwriteAsync(server, primary, cancellationToken).ConfigureAwait(false))
        {
            await RegionServers.ReconfigureAsync(server, primary.Epoch, own.Follow(head.Link), cancellationToken)
                .ConfigureAwait(false);
        }
    }

    private void ReportProblem(ServerState server, string reason)
    {
        var attention = $"{server.Link.Name} does not replicate, because {reason}. Run a failback.";
        // Each check finds the problem again, but it is logged only once.
        if (attention != Attention)
        {
            logger.LogError("An operator must repair the standby region {Region}: {Attention}", own.Name, attention);
        }

        _problem = attention;
    }
}
