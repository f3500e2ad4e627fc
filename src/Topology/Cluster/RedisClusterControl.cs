using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Topology;

/// <summary>
/// Forms a Redis Cluster from running nodes, checks it, and moves slots. Every operation can be repeated after an interruption. Safe for
/// concurrent use, but only one instance at a time may form a cluster or move its slots.
/// </summary>
/// <param name="topology">The nodes of the cluster.</param>
/// <param name="reachedAt">Returns the address at which this process reaches a node; null to use the node's own address.</param>
#pragma warning disable CA1001 // A SemaphoreSlim needs no disposal if its wait handle is never used.
internal sealed class RedisClusterControl(
    RedisClusterTopology topology,
    Func<RedisNode, RedisAddress>? reachedAt = null)
    : DeploymentProbe(topology, reachedAt)
#pragma warning restore CA1001
{
    // A node does not respond while it sends a batch of keys, so the batches must be small.
    private const int KeysPerBatch = 100;
    private const int MaxParallelSlots = 8;
    private const int SlotsPerProgressReport = 100;
    private const int MaxMigrateAttempts = 10;
    private const int MaxEpochChecks = 600;

    // MIGRATE blocks the node. With a longer timeout, the other nodes would consider this node failed.
    private const int MigrateIdleMilliseconds = 500;

    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan s_migrateTimeout = TimeSpan.FromSeconds(60);

    private readonly SemaphoreSlim _moveLock = new(1);

    /// <summary>
    /// Forms the cluster: assigns the slots to the primaries, connects all nodes, and attaches the replicas. Waits until
    /// the cluster is healthy. An existing cluster is not changed.
    /// </summary>
    /// <param name="timeout">The maximum duration.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Completed steps are not undone.</param>
    /// <exception cref="IOException">A node does not respond.</exception>
    /// <exception cref="TimeoutException">The cluster was not ready in time. The message describes the problem.</exception>
    public async Task FormAsync(TimeSpan timeout, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(timeout);
        var problem = "no node has responded yet";
        try
        {
            var views = new Dictionary<RedisNode, ClusterView>();
            foreach (var node in topology.Nodes)
            {
                views[node] = await DescribeAsync(node, deadline.Token);
            }

            if (views.Values.All(view => view.Nodes.Count <= 1))
            {
                await AssignSlotsAsync(views, deadline.Token);
            }

            problem = "not all nodes are connected to one another";
            foreach (var node in topology.Nodes)
            {
                await IntroduceAsync(node, deadline.Token);
            }

            await AttachReplicasAsync(deadline.Token);
            while (await FindProblemAsync(deadline.Token) is { } remaining)
            {
                problem = remaining;
                await Task.Delay(s_pollInterval, deadline.Token);
            }
        }
        catch (Exception e) when (deadline.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
        {
            throw new TimeoutException($"The cluster was not ready within {timeout.TotalSeconds:0.0} s: {problem}.", e);
        }
    }

    /// <summary>
    /// Returns the primary of a shard, such as <c>shard-1</c>; null if none responds. If an old primary comes back after a failover and
    /// still claims the shard, the newer primary is returned.
    /// </summary>
    public static RedisNode? PrimaryOf(string shard, NodeReports reports)
        => reports.Keys
            .Where(node => reports[node] is { IsPrimary: true } && RedisClusterTopology.ShardOf(node) == shard)
            .MaxBy(node => reports[node]!.ConfigEpoch);

    /// <summary>Returns the state of all nodes, as reported by one node.</summary>
    /// <inheritdoc cref="NodeLink.PipelineAsync" path="/exception"/>
    public async Task<ClusterView> DescribeAsync(RedisNode node, CancellationToken cancellationToken)
    {
        var reply = await ExecuteAsync(node, cancellationToken, "CLUSTER", "NODES");
        return ClusterView.Parse((string)reply!, node.Address.EndPoint);
    }

    /// <summary>
    /// Moves a slot and its keys to another primary, with the same steps as <c>redis-cli --cluster reshard</c>. To complete an interrupted
    /// move, call the method again with the same arguments.
    /// </summary>
    /// <param name="slot">The slot.</param>
    /// <param name="from">The slot's current primary.</param>
    /// <param name="to">The slot's new primary.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="IOException">A node does not respond.</exception>
    /// <exception cref="TimeoutException">The two primaries do not reach each other. The move is unfinished.</exception>
    public async Task MoveSlotAsync(int slot, RedisNode from, RedisNode to, CancellationToken cancellationToken)
    {
        await using var source = LinkTo(from, s_migrateTimeout);
        await using var target = LinkTo(to);
        var targetId = await BeginMoveAsync(slot, source, target, cancellationToken);

        var hasKeys = true;
        while (hasKeys)
        {
            hasKeys = await TryMoveKeysAsync(slot, source, to, KeysPerBatch, cancellationToken);
        }

        // When the target takes over the slot, it also gets a new configuration epoch. If this epoch were not higher than the source's, the
        // source would reclaim the slot. So only one slot is assigned at a time, and only when the target knows the source's epoch.
        await _moveLock.WaitAsync(cancellationToken);
        try
        {
            await WaitForEpochAsync(source, target, cancellationToken);
            await target.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "NODE", targetId);
            await source.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "NODE", targetId);
        }
        finally
        {
            _moveLock.Release();
        }
    }

    /// <summary>The first step of a move: marks the slot as moving on both nodes. Returns the id of the target.</summary>
    public static async Task<object> BeginMoveAsync(
        int slot,
        NodeLink source,
        NodeLink target,
        CancellationToken cancellationToken)
    {
        var sourceId = (await source.ExecuteAsync(cancellationToken, "CLUSTER", "MYID"))!;
        var targetId = (await target.ExecuteAsync(cancellationToken, "CLUSTER", "MYID"))!;
        await target.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "IMPORTING", sourceId);
        await source.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "MIGRATING", targetId);
        return targetId;
    }

    /// <summary>The second step of a move: moves one batch of keys. Returns false if the source has none left.</summary>
    public async Task<bool> TryMoveKeysAsync(
        int slot,
        NodeLink source,
        RedisNode to,
        int maxCount,
        CancellationToken cancellationToken)
    {
        var reply = await source.ExecuteAsync(cancellationToken, "CLUSTER", "GETKEYSINSLOT", slot, maxCount);
        if (reply is not object[] { Length: > 0 } keys)
        {
            return false;
        }

        await MigrateAsync(source, to, keys, cancellationToken);
        return true;
    }

    /// <summary>Moves several slots, up to eight at a time.</summary>
    /// <param name="moves">The slots, each with its current and its new primary.</param>
    /// <param name="progress">Receives the number of moved slots after every hundred slots.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. A cancellation can leave some slots partly moved.
    /// </param>
    /// <returns>The number of moved slots.</returns>
    /// <exception cref="IOException">A node does not respond.</exception>
    public async Task<int> MoveSlotsAsync(
        IEnumerable<(int Slot, RedisNode From, RedisNode To)> moves,
        Action<int> progress,
        CancellationToken cancellationToken)
    {
        var moved = 0;
        var options = new ParallelOptions
        {
            MaxDegreeOfParallelism = MaxParallelSlots,
            CancellationToken = cancellationToken,
        };
        await Parallel.ForEachAsync(moves, options, async (move, moveToken) =>
        {
            await MoveSlotAsync(move.Slot, move.From, move.To, moveToken);
            var count = Interlocked.Increment(ref moved);
            if (count % SlotsPerProgressReport == 0)
            {
                progress(count);
            }
        });
        return moved;
    }

    protected override async Task<RedisNodeReport> ReadAsync(RedisNode node, NodeLink link, CancellationToken cancellationToken)
    {
        var server = await ReadServerAsync(link, cancellationToken);
        var replies = await link.PipelineAsync(cancellationToken, ["CLUSTER", "NODES"], ["CLUSTER", "INFO"]);
        return new RedisNodeReport
        {
            Reading = server,
            ReplicasInSync = server.Replication.InSync.Count,
            Cluster = ClusterView.Parse((string)replies[0]!, node.Address.EndPoint),
            IsClusterOk = NodeFields.OfInfo((string)replies[1]!).Find("cluster_state") == "ok",
        };
    }

    /// <summary>Checks that every slot has a primary, that all nodes are connected and agree, and that every replica is in sync.</summary>
    protected override string? FindProblem(NodeReports reports)
        => topology.Nodes
            .Select(node => FindNodeProblem(node, reports))
            .FirstOrDefault(problem => problem is not null);

    private string? FindNodeProblem(RedisNode node, NodeReports reports)
    {
        var report = reports[node]!;
        var view = report.Cluster!;
        if (topology.Nodes.FirstOrDefault(other => !Knows(view, other)) is { } unknown)
        {
            return $"{node.Name} does not know {unknown.Name}";
        }

        if (view.Nodes.FirstOrDefault(n => n.IsSuspected || !n.IsConnected) is { } failing)
        {
            return $"{node.Name} reports {failing.Name} as {(failing.IsConnected ? "failing" : "disconnected")}";
        }

        if (view.ServedSlots != KeySlot.Count)
        {
            return $"{node.Name} knows the primaries of only {view.ServedSlots} of {KeySlot.Count} slots";
        }

        var first = topology.Nodes[0];
        if (!DescribeRoles(view).SequenceEqual(DescribeRoles(reports[first]!.Cluster!)))
        {
            return $"{node.Name} and {first.Name} report different roles or slots";
        }

        if (!report.IsClusterOk)
        {
            return $"{node.Name} does not report 'cluster_state:ok'";
        }

        if (FindMissingPrimary(node, view) is { } primary)
        {
            return $"{node.Name} does not replicate from {topology.NodeAt(primary.Address)!.Name}, so their shard lacks a replica";
        }

        var replicas = view.Nodes.Count(n => n.PrimaryId == view.ReporterId);
        if (report.ReplicasInSync < replicas)
        {
            return $"{node.Name} has {report.ReplicasInSync} of {replicas} replicas in sync";
        }

        return FindLinkProblem(node, report);
    }

    /// <summary>Introduces a node to the others until it knows them all. Redis abandons a handshake after the node timeout.</summary>
    private async Task IntroduceAsync(RedisNode node, CancellationToken cancellationToken)
    {
        var view = await DescribeAsync(node, cancellationToken);
        while (!KnowsAll(view))
        {
            foreach (var other in topology.Nodes.Where(n => n != node && !Knows(view, n)))
            {
                await ExecuteAsync(node, cancellationToken, "CLUSTER", "MEET", other.Host, other.Port, topology.BusPortOf(other));
            }

            await Task.Delay(s_pollInterval, cancellationToken);
            view = await DescribeAsync(node, cancellationToken);
        }
    }

    private async Task AttachReplicasAsync(CancellationToken cancellationToken)
    {
        var view = await DescribeAsync(topology.Nodes[0], cancellationToken);
        foreach (var node in topology.Nodes)
        {
            if (FindMissingPrimary(node, view) is { } primary)
            {
                await ExecuteAsync(node, cancellationToken, "CLUSTER", "REPLICATE", primary.Id);
            }
        }
    }

    /// <summary>Returns the primary that a new or reset node should replicate from; null if the node already has its role.</summary>
    private ClusterNodeState? FindMissingPrimary(RedisNode node, ClusterView view)
    {
        var primariesOfShard = topology.Nodes
            .Where(other => RedisClusterTopology.ShardOf(other) == RedisClusterTopology.ShardOf(node))
            .SelectMany(other => view.Nodes.Where(state => state.IsPrimary && topology.NodeAt(state.Address) == other))
            .ToList();
        var own = primariesOfShard.Find(state => topology.NodeAt(state.Address) == node);

        // A failover may have promoted any node of the shard. If the shard has no slots, its first primary counts.
        var primary = primariesOfShard.Find(state => state.Slots.Count > 0) ?? primariesOfShard.FirstOrDefault();
        return own is { Slots.Count: 0 } && own != primary ? primary : null;
    }

    /// <summary>
    /// Runs one MIGRATE command at a time. A node is blocked while it sends keys, so two nodes that send keys to each other would both time
    /// out. Another process can still cause such a timeout, so the command is retried. REPLACE makes the retry safe.
    /// </summary>
    private async Task MigrateAsync(NodeLink source, RedisNode to, object[] keys, CancellationToken cancellationToken)
    {
        string[] login = topology.Options.Password is { } password ? ["AUTH", password] : [];
        object[] command =
            ["MIGRATE", to.Host, to.Port, "", "0", MigrateIdleMilliseconds, "REPLACE", .. login, "KEYS", .. keys];
        for (var attempt = 1; ; attempt++)
        {
            await _moveLock.WaitAsync(cancellationToken);
            try
            {
                await source.ExecuteAsync(cancellationToken, command);
                return;
            }
            catch (RedisServerException e) when (e.HasCode("IOERR") && attempt < MaxMigrateAttempts)
            {
                // The next attempt follows after a random delay.
            }
            finally
            {
                _moveLock.Release();
            }

            await Task.Delay(s_pollInterval * (1 + Random.Shared.NextDouble()), cancellationToken);
        }
    }

    /// <summary>Assigns the slots. Each primary also gets its own epoch, so that the nodes have no conflicts to resolve.</summary>
    private async Task AssignSlotsAsync(Dictionary<RedisNode, ClusterView> views, CancellationToken cancellationToken)
    {
        foreach (var (i, primary) in topology.Primaries.Concat(topology.Spares).Index())
        {
            var self = views[primary].Self;
            if (self.Epoch == 0)
            {
                await ExecuteAsync(primary, cancellationToken, "CLUSTER", "SET-CONFIG-EPOCH", i + 1);
            }

            if (self.Slots.Count == 0 && i < topology.Primaries.Count)
            {
                var slots = topology.SlotsOf(primary);
                await ExecuteAsync(primary, cancellationToken, "CLUSTER", "ADDSLOTSRANGE", slots.First, slots.Last);
            }
        }
    }

    private static async Task WaitForEpochAsync(NodeLink source, NodeLink target, CancellationToken cancellationToken)
    {
        for (var check = 0; check < MaxEpochChecks; check++)
        {
            var knownToTarget = await ReadEpochAsync(target, "cluster_current_epoch", cancellationToken);
            if (knownToTarget >= await ReadEpochAsync(source, "cluster_my_epoch", cancellationToken))
            {
                return;
            }

            await Task.Delay(s_pollInterval, cancellationToken);
        }

        throw new TimeoutException(
            "The slot's new primary has not learned the epoch of the old one. Check that they reach each other, and repeat the move.");
    }

    private static async Task<long> ReadEpochAsync(NodeLink node, string field, CancellationToken cancellationToken)
    {
        var info = await node.ExecuteAsync(cancellationToken, "CLUSTER", "INFO");
        return NodeFields.OfInfo((string)info!).Number(field);
    }

    private static IEnumerable<string> DescribeRoles(ClusterView view)
        => view.Nodes
            .Select(n => $"{n.Id} {n.PrimaryId} {string.Join(',', n.Slots)}")
            .Order(StringComparer.Ordinal);

    private static bool Knows(ClusterView view, RedisNode node)
        => view.Nodes.Any(n => node.Address.EndPoint.Equals(n.Address));

    private bool KnowsAll(ClusterView view)
        => view.Nodes.Count >= topology.Nodes.Count && !view.Nodes.Any(n => n.Flags.Contains("handshake"));
}
