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
internal sealed class RedisClusterControl(RedisClusterTopology topology, Func<RedisNode, RedisAddress>? reachedAt = null)
    : DeploymentProbe(topology, reachedAt)
#pragma warning restore CA1001
{
    // A node does not respond while it sends a batch of keys, so the batches must be small.
    private const int KeysAtATime = 100;
    private const int SlotsAtATime = 8;
    private const int SlotsOfAReport = 100;

    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(50);
    // The timeout of MIGRATE, which blocks the node. With a longer timeout, the other nodes would consider this node failed.
    private static readonly TimeSpan s_migrationIdle = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_migration = TimeSpan.FromSeconds(60);
    private const int Migrations = 10;
    private const int EpochTries = 100;

    private readonly SemaphoreSlim _moving = new(1);

    /// <summary>
    /// Forms the cluster: assigns the slots to the primaries, connects all nodes, and attaches the replicas. Waits until
    /// the cluster is healthy. An existing cluster is not changed.
    /// </summary>
    /// <param name="bound">The maximum duration.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Completed steps are not undone.</param>
    /// <exception cref="IOException">A node does not respond.</exception>
    /// <exception cref="TimeoutException">The cluster was not ready in time. The message describes the problem.</exception>
    public async Task FormAsync(TimeSpan bound, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(bound);
        var missing = "no node has responded yet";
        try
        {
            var first = topology.Nodes[0];
            var views = new List<ClusterView>();
            foreach (var node in topology.Nodes)
            {
                views.Add(await DescribeAsync(node, deadline.Token));
            }
            if (!views.Exists(v => v.Nodes.Count > 1))
            {
                await AssignAsync(views, deadline.Token);
            }
            missing = "not all nodes are connected to one another";
            foreach (var node in topology.Nodes.Skip(1).Where(n => !Knows(views[0], n)))
            {
                await ExecuteAsync(first, deadline.Token, "CLUSTER", "MEET", node.Host, node.Port, topology.BusPortOf(node));
            }
            foreach (var node in topology.Nodes)
            {
                while ((await DescribeAsync(node, deadline.Token)) is var view
                    && (view.Nodes.Count < topology.Nodes.Count || view.Nodes.Any(n => n.Flags.Contains("handshake"))))
                {
                    await Task.Delay(s_look, deadline.Token);
                }
            }
            var known = await DescribeAsync(first, deadline.Token);
            foreach (var replica in topology.Nodes.Where(n => topology.PrimaryOf(n) is not null))
            {
                var self = known.Nodes.First(n => topology.NodeAt(n.Address) == replica);
                var primary = known.Nodes.First(n => topology.NodeAt(n.Address) == topology.PrimaryOf(replica));
                // Keeps the result of earlier failovers: skips replicas that were promoted, and primaries that have become replicas.
                if (self is { IsPrimary: true, Slots.Count: 0 } && primary.IsPrimary
                    && (primary.Slots.Count > 0 || topology.Spares.Contains(topology.PrimaryOf(replica))))
                {
                    await ExecuteAsync(replica, deadline.Token, "CLUSTER", "REPLICATE", primary.Id);
                }
            }
            while ((missing = await MissingAsync(deadline.Token)) is not null)
            {
                await Task.Delay(s_look, deadline.Token);
            }
        }
        catch (Exception e) when (deadline.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
        {
            throw new TimeoutException($"The cluster was not ready within {bound.TotalSeconds:0.0} s: {missing}.", e);
        }
    }

    /// <summary>
    /// Returns the primary of a shard, such as <c>shard-1</c>; null if none responds. If an old primary comes back after a failover and
    /// still claims the shard, the newer primary is returned.
    /// </summary>
    public static RedisNode? PrimaryOf(string shard, IReadOnlyDictionary<RedisNode, RedisNodeReport?> reports)
        => reports.Keys.Where(n => reports[n] is { IsPrimary: true } && RedisClusterTopology.ShardOf(n) == shard)
            .MaxBy(n => reports[n]!.ConfigEpoch);

    /// <summary>Returns the state of all nodes, as reported by one node.</summary>
    /// <inheritdoc cref="NodeLink.PipelineAsync" path="/exception"/>
    public async Task<ClusterView> DescribeAsync(RedisNode node, CancellationToken cancellationToken)
        => ClusterView.Parse((string)(await ExecuteAsync(node, cancellationToken, "CLUSTER", "NODES"))!, node.Address.EndPoint);

    /// <summary>Returns the current primary of a slot. If several nodes claim the slot, the highest configuration epoch wins.</summary>
    /// <exception cref="InvalidOperationException">No node that responds knows the slot's primary.</exception>
    public async Task<RedisNode> PrimaryOfAsync(int slot, CancellationToken cancellationToken)
    {
        var views = (await ReportAsync(cancellationToken)).Values.Select(r => r?.Cluster).OfType<ClusterView>().ToList();
        // If a node responds, only its own report counts, because the reports of other nodes can be outdated. Such a report may still list
        // a slot that the node gave away, but with a newer epoch that the node received for another slot.
        var claims = views.SelectMany(v => v.Nodes).Where(n => n.Serves(slot) && (n.IsSelf || !views.Exists(v => v.ReporterId == n.Id)));
        return topology.NodeAt(claims.MaxBy(n => n.Epoch)?.Address)
            ?? throw new InvalidOperationException($"No node that responds knows the primary of slot {slot}.");
    }

    /// <summary>
    /// Moves a slot and its keys to another primary, with the same steps as <c>redis-cli --cluster reshard</c>. To complete an interrupted
    /// move, call the method again with the same arguments.
    /// </summary>
    /// <param name="slot">The slot.</param>
    /// <param name="from">The slot's current primary.</param>
    /// <param name="to">The slot's new primary.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <param name="keys">
    /// The number of keys after which the method stops, as if the move was interrupted; null to move the whole slot.
    /// </param>
    /// <exception cref="IOException">A node does not respond.</exception>
    public async Task MoveSlotAsync(int slot, RedisNode from, RedisNode to, CancellationToken cancellationToken, int? keys = null)
    {
        await using var source = LinkTo(from, s_migration);
        await using var target = LinkTo(to);
        var (sourceId, targetId) = ((string)(await source.ExecuteAsync(cancellationToken, "CLUSTER", "MYID"))!,
            (string)(await target.ExecuteAsync(cancellationToken, "CLUSTER", "MYID"))!);
        await target.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "IMPORTING", sourceId);
        await source.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "MIGRATING", targetId);
        string[] login = topology.Options.Password is { } password ? ["AUTH", password] : [];
        var left = keys ?? int.MaxValue;
        while ((object?[])(await source.ExecuteAsync(
            cancellationToken, "CLUSTER", "GETKEYSINSLOT", slot, Math.Min(left, KeysAtATime)))!
            is { Length: > 0 } some)
        {
            await MigrateAsync(source, ["MIGRATE", to.Host, to.Port, "", "0",
                (int)s_migrationIdle.TotalMilliseconds, "REPLACE", .. login, "KEYS", .. some.Cast<string>()], cancellationToken);
            left -= some.Length;
            if (left <= 0)
            {
                return;
            }
        }
        // When the target takes over the slot, it also gets a new configuration epoch. If this epoch were not higher than the source's, the
        // source would reclaim the slot. So only one slot is assigned at a time, and only when the target knows the source's epoch.
        await _moving.WaitAsync(cancellationToken);
        try
        {
            for (var tries = 0; tries < EpochTries && await EpochAsync(target, "cluster_current_epoch", cancellationToken)
                < await EpochAsync(source, "cluster_my_epoch", cancellationToken); tries++)
            {
                await Task.Delay(s_look, cancellationToken);
            }
            await target.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "NODE", targetId);
            await source.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "NODE", targetId);
        }
        finally
        {
            _moving.Release();
        }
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
        IEnumerable<(int Slot, RedisNode From, RedisNode To)> moves, Action<int> progress, CancellationToken cancellationToken)
    {
        var moved = 0;
        var several = new ParallelOptions { MaxDegreeOfParallelism = SlotsAtATime, CancellationToken = cancellationToken };
        await Parallel.ForEachAsync(moves, several, async (move, token) =>
        {
            await MoveSlotAsync(move.Slot, move.From, move.To, token);
            if (Interlocked.Increment(ref moved) is var count && count % SlotsOfAReport == 0)
            {
                progress(count);
            }
        });
        return moved;
    }

    protected override async Task<RedisNodeReport> ReadAsync(RedisNode node, NodeLink link, CancellationToken token)
    {
        var replies = await link.PipelineAsync(token, ["INFO", "replication"], ["CLUSTER", "NODES"], ["CLUSTER", "INFO"]);
        var server = ReplicationInfo.Parse((string)replies[0]!);
        return new()
        {
            Server = server, ReplicasInSync = server.InSync.Count, Cluster = ClusterView.Parse((string)replies[1]!, node.Address.EndPoint),
            IsClusterOk = NodeFields.OfInfo((string)replies[2]!).Find("cluster_state") == "ok",
        };
    }

    /// <summary>Checks that every slot has a primary, that all nodes are connected and agree, and that every replica is in sync.</summary>
    protected override string? Missing(IReadOnlyDictionary<RedisNode, RedisNodeReport> reports)
    {
        var first = topology.Nodes[0];
        return FirstOf(topology.Nodes.Select(node => MissingNode(node, reports[node], reports[node].Cluster!)));

        string? MissingNode(RedisNode node, RedisNodeReport report, ClusterView view)
            => topology.Nodes.FirstOrDefault(n => !Knows(view, n)) is { } unknown ? $"{node.Name} does not know {unknown.Name}"
                : view.Nodes.FirstOrDefault(n => n.IsFailed || n.Flags.Contains("fail?") || !n.IsConnected) is { } failing
                    ? $"{node.Name} reports {failing.Name} as {(failing.IsConnected ? "failing" : "disconnected")}"
                : view.ServedSlots != KeySlot.Count ? $"{node.Name} knows the primaries of only {view.ServedSlots} of {KeySlot.Count} slots"
                : !Roles(view).SequenceEqual(Roles(reports[first].Cluster!))
                    ? $"{node.Name} and {first.Name} report different roles or slots"
                : !report.IsClusterOk ? $"{node.Name} does not report 'cluster_state:ok'"
                : view.Nodes.Count(n => n.PrimaryId == view.ReporterId) is var replicas && report.ReplicasInSync < replicas
                    ? $"{node.Name} has {report.ReplicasInSync} of {replicas} replicas in sync"
                : Unlinked(node, report);

        static IEnumerable<string> Roles(ClusterView view)
            => view.Nodes.Select(n => $"{n.Id} {n.PrimaryId} {string.Join(',', n.Slots)}").Order(StringComparer.Ordinal);
    }

    /// <summary>
    /// Runs one MIGRATE command at a time. A node is blocked while it sends keys, so two nodes that send keys to each other would both time
    /// out. Another process can still cause such a timeout, so the command is retried. REPLACE makes the retry safe.
    /// </summary>
    private async Task MigrateAsync(NodeLink source, object[] command, CancellationToken cancellationToken)
    {
        for (var tries = 1; ; tries++)
        {
            await _moving.WaitAsync(cancellationToken);
            try
            {
                await source.ExecuteAsync(cancellationToken, command);
                return;
            }
            catch (RedisServerException e) when (e.HasCode("IOERR") && tries < Migrations)
            {
            }
            finally
            {
                _moving.Release();
            }
            await Task.Delay(s_look * (1 + Random.Shared.NextDouble()), cancellationToken);
        }
    }

    /// <summary>Assigns the slots. Each primary also gets its own epoch, so that the nodes have no conflicts to resolve.</summary>
    private async Task AssignAsync(List<ClusterView> views, CancellationToken cancellationToken)
    {
        foreach (var (i, primary) in topology.Primaries.Concat(topology.Spares).Index())
        {
            var self = views[i].Self;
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

    private static async Task<long> EpochAsync(NodeLink node, string field, CancellationToken cancellationToken)
        => NodeFields.OfInfo((string)(await node.ExecuteAsync(cancellationToken, "CLUSTER", "INFO"))!).Number(field);

    private static bool Knows(ClusterView view, RedisNode node) => view.Nodes.Any(n => node.Address.EndPoint.Equals(n.Address));
}
