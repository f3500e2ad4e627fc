using AspireRedis.Coordination.Connection;

namespace AspireRedis.Topology;

/// <summary>
/// Forms a Redis Cluster from running nodes, and checks it. Every operation can be repeated after an interruption. Safe
/// for concurrent use, but only one instance at a time may form a cluster.
/// </summary>
/// <param name="topology">The nodes of the cluster.</param>
/// <param name="reachedAt">Returns the address at which this process reaches a node; null to use the node's own address.</param>
internal sealed class RedisClusterControl(
    RedisClusterTopology topology,
    Func<RedisNode, RedisAddress>? reachedAt = null)
    : DeploymentProbe(topology, reachedAt)
{
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(50);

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

    private static IEnumerable<string> DescribeRoles(ClusterView view)
        => view.Nodes
            .Select(n => $"{n.Id} {n.PrimaryId} {string.Join(',', n.Slots)}")
            .Order(StringComparer.Ordinal);

    private static bool Knows(ClusterView view, RedisNode node)
        => view.Nodes.Any(n => node.Address.EndPoint.Equals(n.Address));

    private bool KnowsAll(ClusterView view)
        => view.Nodes.Count >= topology.Nodes.Count && !view.Nodes.Any(n => n.Flags.Contains("handshake"));
}
