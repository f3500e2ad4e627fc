using System.Globalization;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Topology;

/// <summary>Reads the state of a deployment's nodes, without changing anything. Safe for concurrent use.</summary>
/// <param name="topology">The nodes to query.</param>
/// <param name="reachedAt">Returns the address at which this process reaches a node; null to use the node's own address.</param>
internal sealed class RedisTopologyProbe(RedisTopology topology, Func<RedisNode, RedisAddress>? reachedAt = null) : INodeProbe
{
    public RedisTopology Topology { get; } = topology ?? throw new ArgumentNullException(nameof(topology));

    /// <summary>
    /// Returns the current primary, according to the Sentinel with the newest configuration. Without Sentinels, queries the roles of the
    /// servers.
    /// </summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The primary. If it has just failed, the Sentinels may not have replaced it yet.</returns>
    /// <exception cref="InvalidOperationException">No node that responds knows the primary.</exception>
    public async Task<RedisNode> CurrentPrimaryAsync(CancellationToken cancellationToken = default)
    {
        var failures = new List<string>();
        (RedisAddress Address, long Epoch)? newest = null;
        var answers = Topology.Sentinels.Count > 0
            ? Topology.Sentinels.Select(n => (Node: n, Answer: MasterAccordingToAsync(n, cancellationToken)))
            : Topology.Servers.Select(n => (Node: n, Answer: MasterItselfAsync(n, cancellationToken)));
        // Queries all nodes at the same time, because a frozen node fails only after the timeout.
        foreach (var (node, answer) in answers.ToList())
        {
            try
            {
                if (await answer is { } master && (newest is null || master.Epoch > newest.Value.Epoch))
                {
                    newest = master;
                }
            }
            catch (IOException e)
            {
                failures.Add($"{node.Name}: {e.Message}");
            }
        }

        if (newest is null)
        {
            throw new InvalidOperationException($"No node that responds knows the primary. {string.Join("; ", failures)}");
        }

        return Topology.NodeAt(newest.Value.Address)
            ?? throw new InvalidOperationException(
            $"The Sentinels report a primary at {newest.Value.Address}, which is not a node of the topology.");
    }

    /// <summary>
    /// Checks that one server is the primary, that all others replicate from it and are in sync, and that every Sentinel agrees and can
    /// start a failover.
    /// </summary>
    /// <param name="token">The token to monitor for cancellation requests.</param>
    /// <returns>Null if the deployment is healthy; otherwise, the first problem found.</returns>
    /// <exception cref="IOException">A node does not respond.</exception>
    /// <exception cref="InvalidOperationException">No node that responds knows the primary.</exception>
    /// <remarks>
    /// In a standby region, one server must replicate from the active region, and all others must replicate from this server. Replicas in
    /// another region are ignored.
    /// </remarks>
    public async Task<string?> MissingAsync(CancellationToken token = default)
    {
        if (IsRegion && await IsStandbyAsync(token))
        {
            return await MissingStandbyAsync(token);
        }

        string? missing = null;
        if (Topology.Servers.Count > 0)
        {
            missing = await MissingDeploymentAsync(token);
        }

        foreach (var node in Topology.LockNodes)
        {
            missing ??= await MissingAsync(node, token);
        }

        return missing;
    }

    private async Task<string?> MissingDeploymentAsync(CancellationToken token)
    {
        var primary = await CurrentPrimaryAsync(token);
        var missing = await MissingServersAsync(primary, token);
        foreach (var sentinel in Topology.Sentinels)
        {
            missing ??= await MissingSentinelAsync(sentinel, primary, token);
        }

        return missing;
    }

    /// <summary>Checks one node. A replica must be in sync with its primary. Any other node must respond.</summary>
    /// <param name="node">A node of the topology.</param>
    /// <param name="token">The token to monitor for cancellation requests.</param>
    /// <returns>Null if the node is healthy; otherwise, the problem.</returns>
    /// <exception cref="IOException">The node does not respond.</exception>
    public async Task<string?> MissingAsync(RedisNode node, CancellationToken token = default)
    {
        ArgumentNullException.ThrowIfNull(node);
        if (node.Role is RedisRole.Sentinel or RedisRole.LockNode)
        {
            return await AskAsync(node, token, "PING") is "PONG" ? null : $"{node.Name} does not answer PING with PONG";
        }

        return MissingAccordingTo(await AskAsync(node, token, "ROLE"), node);
    }

    /// <summary>Reads the state of all nodes at the same time.</summary>
    /// <param name="token">The token to monitor for cancellation requests.</param>
    /// <returns>A report for each node; null for a node that does not respond.</returns>
    public async Task<IReadOnlyDictionary<RedisNode, RedisNodeReport?>> ReportAsync(CancellationToken token = default)
    {
        var asked = Topology.Nodes.ToDictionary(n => n, n => TryReportAsync(n, token));
        await Task.WhenAll(asked.Values);
        var reports = asked.ToDictionary(a => a.Key, a => a.Value.Result);

        foreach (var (node, report) in reports.Where(r => IsRegion && r.Value is { IsPrimary: true }).ToList())
        {
            reports[node] = report! with { ReplicasInSync = report.ReplicaLags.Keys.Count(a => Topology.NodeAt(a) is not null) };
        }

        RedisNodeReport.TellLags(reports, Topology);
        return reports;
    }

    /// <summary>Checks a server's reply to <c>ROLE</c>. The server's role may have changed in a failover.</summary>
    internal static string? MissingAccordingTo(object? role, RedisNode node)
        => role is object?[] and ["slave", _, _, string link, ..] && link != "connected"
            ? $"{node.Name} is not in sync with its primary ({link})"
            : null;

    internal async Task<string?> MissingServersAsync(RedisNode primary, CancellationToken token)
    {
        var role = (object?[])(await AskAsync(primary, token, "ROLE"))!;
        if (role[0] is not "master")
        {
            return $"{primary.Name} is not yet the primary";
        }

        var inSync = ((object?[])role[2]!).Count(replica => !IsRegion || IsOwn((object?[])replica!));
        if (inSync != Topology.Servers.Count - 1)
        {
            return $"{primary.Name} has {inSync} of {Topology.Servers.Count - 1} replicas in sync";
        }

        foreach (var server in Topology.Servers.Where(n => n != primary))
        {
            // A replica replies with "slave", host, port, state and offset.
            role = (object?[])(await AskAsync(server, token, "ROLE"))!;
            if (role is not ["slave", string host, long port, "connected", ..] || new RedisAddress(host, (int)port) != primary.Address)
            {
                return $"{server.Name} does not replicate from {primary.Name} yet (ROLE: {string.Join(' ', role)})";
            }
        }

        return null;

        bool IsOwn(object?[] replica)
            => Topology.NodeAt(new((string)replica[0]!, int.Parse((string)replica[1]!, CultureInfo.InvariantCulture))) is not null;
    }

    /// <summary>Returns true if the region is a standby, which means that its Sentinels monitor no primary.</summary>
    /// <exception cref="IOException">No Sentinel responds.</exception>
    public async Task<bool> IsStandbyAsync(CancellationToken token = default)
    {
        IOException? silent = null;
        var answers = Topology.Sentinels.Select(async sentinel =>
        {
            try
            {
                return ((object?[])(await AskAsync(sentinel, token, "SENTINEL", "MASTERS"))!).Length > 0;
            }
            catch (IOException e)
            {
                silent = e;
                return (bool?)null;
            }
        });
        var monitors = await Task.WhenAll(answers);
        // One Sentinel with a primary is enough, because a promotion configures the Sentinels one after another.
        return monitors.Contains(true) ? false : monitors.Contains(false) ? true : throw silent!;
    }

    private async Task<string?> MissingStandbyAsync(CancellationToken token)
    {
        RedisNode? head = null;
        var followed = new Dictionary<RedisNode, RedisAddress>();
        foreach (var server in Topology.Servers)
        {
            if ((object?[])(await AskAsync(server, token, "ROLE"))! is not ["slave", string host, long port, string link, ..])
            {
                return $"{server.Name} is a primary, but no Sentinel monitors it";
            }

            if (link != "connected")
            {
                return $"{server.Name} is not in sync with {host}:{port} ({link})";
            }

            followed[server] = new(host, (int)port);
            if (Topology.NodeAt(followed[server]) is null)
            {
                if (head is not null)
                {
                    return $"{head.Name} and {server.Name} both replicate from another region, but only one of them should";
                }

                head = server;
            }
        }

        if (head is null)
        {
            return "no server replicates from the active region";
        }

        foreach (var sentinel in Topology.Sentinels)
        {
            if (await MissingAsync(sentinel, token) is { } missing)
            {
                return missing;
            }
        }

        return null;
    }

    /// <summary>
    /// Gets a value indicating whether the deployment is one of two regions. If so, a server in the other region can be its replica.
    /// </summary>
    private bool IsRegion => Topology.Options.Users is not null;

    private async Task<string?> MissingSentinelAsync(RedisNode sentinel, RedisNode primary, CancellationToken token)
    {
        var name = Topology.Options.ServiceName;
        // All commands share a connection, because a TLS handshake costs more than the commands do.
        await using var connection = await OpenAsync(sentinel, token);
        var master = RedisNodeReport.OfSentinel(await connection.ExecuteAsync(token, "SENTINEL", "MASTER", name));
        var replicas = ((object?[])(await connection.ExecuteAsync(token, "SENTINEL", "REPLICAS", name))!).Select(NodeFields.OfReply)
            // Ignores the replica in the standby region. The Sentinels cannot log in to that region, so they report the replica as down.
            .Where(r => !IsRegion || Topology.NodeAt(RedisNodeReport.AddressOf(r)) is not null).ToList();
        var others = ((object?[])(await connection.ExecuteAsync(token, "SENTINEL", "SENTINELS", name))!).Select(NodeFields.OfReply).ToList();
        // Any other flag means that the node is down or disconnected, or that a failover is in progress.
        return master.Primary != primary.Address || master.PrimaryFlags != "master"
            ? $"{sentinel.Name} reports {master.Primary} as '{master.PrimaryFlags}'"
            : replicas.Count(r => r["flags"] == "slave") != Topology.Servers.Count - 1 || replicas.Count != Topology.Servers.Count - 1
                ? $"{sentinel.Name} reports these replicas: {Seen(replicas)}"
            // Accepts the flag master_down, because Valkey keeps it long after the primary is available again.
            : others.Count(s => s["flags"] is "sentinel" or "sentinel,master_down") != Topology.Sentinels.Count - 1
                || others.Count != Topology.Sentinels.Count - 1
                ? $"{sentinel.Name} reports these other Sentinels: {Seen(others)}"
            : await connection.ExecuteAsync(token, "SENTINEL", "CKQUORUM", name) is not string quorum
                || !quorum.StartsWith("OK", StringComparison.Ordinal)
                ? $"{sentinel.Name} cannot reach enough other Sentinels for a failover"
            : IsInTilt(await connection.ExecuteAsync(token, "INFO", "sentinel"))
                ? $"{sentinel.Name} is in TILT mode and cannot start a failover"
            : null;

        static string Seen(List<NodeFields> instances) =>
            instances.Count == 0 ? "none" : string.Join(", ", instances.Select(i => $"{RedisNodeReport.AddressOf(i)} as '{i["flags"]}'"));
    }

    /// <summary>
    /// Returns true if a Sentinel is in TILT mode. In this mode, a Sentinel does nothing for 30 seconds, because its clock jumped or its
    /// process was paused.
    /// </summary>
    private static bool IsInTilt(object? info) => ((string)info!).Contains("sentinel_tilt:1", StringComparison.Ordinal);

    private async Task<RedisNodeReport?> TryReportAsync(RedisNode node, CancellationToken token)
    {
        try
        {
            return node.Role switch
            {
                RedisRole.Sentinel => await SentinelReportAsync(node, token),
                RedisRole.LockNode => await AskAsync(node, token, "PING") is "PONG" ? new() { IsPrimary = true } : null,
                _ => RedisNodeReport.OfServer((string)(await AskAsync(node, token, "INFO", "replication"))!),
            };
        }
        catch (IOException)
        {
            return null;
        }
    }

    private async Task<RedisNodeReport> SentinelReportAsync(RedisNode node, CancellationToken token)
    {
        if (IsRegion && ((object?[])(await AskAsync(node, token, "SENTINEL", "MASTERS"))!).Length == 0)
        {
            return new() { IsIdle = true };
        }

        var report = RedisNodeReport.OfSentinel(await AskAsync(node, token, "SENTINEL", "MASTER", Topology.Options.ServiceName));
        bool canFailOver;
        try
        {
            canFailOver = await AskAsync(node, token, "SENTINEL", "CKQUORUM", Topology.Options.ServiceName) is string
                && !IsInTilt(await AskAsync(node, token, "INFO", "sentinel"));
        }
        catch (RespErrorException)
        {
            // The Sentinel has replied with the error NOQUORUM.
            canFailOver = false;
        }

        return report with { CanFailOver = canFailOver };
    }

    private async Task<(RedisAddress Address, long Epoch)?> MasterAccordingToAsync(RedisNode sentinel, CancellationToken token)
    {
        var name = Topology.Options.ServiceName;
        var master = RedisNodeReport.OfSentinel(await AskAsync(sentinel, token, "SENTINEL", "MASTER", name));
        // During a failover, SENTINEL MASTER returns the new epoch with the old address. This command returns the promoted server's
        // address.
        var address = (object?[])(await AskAsync(sentinel, token, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", name))!;
        return (new RedisAddress((string)address[0]!, int.Parse((string)address[1]!, CultureInfo.InvariantCulture)), master.ConfigEpoch);
    }

    internal async Task<(RedisAddress Address, long Epoch)?> MasterItselfAsync(RedisNode server, CancellationToken token) =>
        await AskAsync(server, token, "ROLE") is object?[] and ["master", ..] ? (server.Address, 0) : null;

    private Task<RespConnection> OpenAsync(RedisNode node, CancellationToken token) =>
        RespConnection.ConnectAsync(reachedAt?.Invoke(node) ?? node.Address, Topology.Options.Login, Topology.Options.Tls, token);

    private Task<object?> AskAsync(RedisNode node, CancellationToken token, params string[] command) =>
        RespConnection.OnceAsync(reachedAt?.Invoke(node) ?? node.Address, Topology.Options.Login, Topology.Options.Tls, token, command);
}
