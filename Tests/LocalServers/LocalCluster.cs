using AspireRedis.Coordination.Connection;
using AspireRedis.Topology;

namespace AspireRedis.LocalServers;

/// <summary>Runs a Redis Cluster.</summary>
public sealed class LocalCluster : LocalDeployment
{
    private readonly SlotMover _mover;

    private LocalCluster(RedisClusterTopology topology, string? directory)
        : base(directory)
    {
        Topology = topology;
        Control = new RedisClusterControl(topology);
        _mover = new SlotMover(topology, Control);
    }

    /// <summary>Gets the topology of the cluster.</summary>
    internal RedisClusterTopology Topology { get; }

    internal override IReadOnlyList<RedisNode> Nodes => Topology.Nodes;

    public override string ConnectionString => Topology.ConnectionString;

    /// <summary>Gets the client that queries the nodes.</summary>
    internal RedisClusterControl Control { get; }

    /// <inheritdoc cref="LocalRedis.StartAsync"/>
    internal static Task<LocalCluster> StartAsync(
        RedisClusterTopology topology, string? directory = null, CancellationToken cancellationToken = default)
        => StartAsync(new LocalCluster(TestRunTls.Applied(topology), directory), async cluster =>
        {
            await cluster.StartNodesAsync(cluster.Topology, cluster.Nodes, cancellationToken);
            await cluster.Control.FormAsync(DefaultBound, cancellationToken);
        });

    public override Task<string> DirectConnectionStringAsync(CancellationToken cancellationToken = default)
        => Task.FromResult(Topology.PlainConnectionString);

    public override Task<string?> MissingAsync(CancellationToken cancellationToken) => Control.FindProblemAsync(cancellationToken);

    /// <summary>Returns the current primary of a slot. If several nodes claim the slot, the highest configuration epoch wins.</summary>
    /// <exception cref="InvalidOperationException">No node that responds knows the slot's primary.</exception>
    internal async Task<RedisNode> PrimaryOfAsync(int slot, CancellationToken cancellationToken = default)
    {
        var reports = await Control.ReportAsync(cancellationToken);
        var views = reports.Values.Select(r => r?.Cluster).OfType<ClusterView>().ToList();

        // If a node responds, only its own report counts, because the reports of other nodes can be outdated. Such a report may still list
        // a slot that the node gave away, but with a newer epoch that the node received for another slot.
        var newestClaim = views
            .SelectMany(view => view.Nodes)
            .Where(node => node.Serves(slot))
            .Where(node => node.IsSelf || !views.Exists(view => view.ReporterId == node.Id))
            .MaxBy(node => node.Epoch);
        return Topology.NodeAt(newestClaim?.Address)
            ?? throw new InvalidOperationException($"No node that responds knows the primary of slot {slot}.");
    }

    /// <summary>
    /// Waits for a failover, that is, until a node other than <paramref name="node"/> reports that it is the primary of the slot.
    /// </summary>
    /// <param name="slot">The slot.</param>
    /// <param name="node">The primary before the failover.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The new primary.</returns>
    /// <exception cref="TimeoutException">The time limit elapsed.</exception>
    internal async Task<RedisNode> WaitForPrimaryOtherThanAsync(int slot, RedisNode node, CancellationToken cancellationToken = default)
    {
        var primary = node;
        await Poll.UntilAsync(async token =>
        {
            primary = await PrimaryOfAsync(slot, token);
            return primary == node ? $"{node.Name} is still the primary"
                : ((object?[])(await Control.ExecuteAsync(primary, token, "ROLE"))!)[0] is "master" ? null
                : $"{primary.Name} was elected, but still reports that it is a replica";
        }, DefaultBound, $"a node other than {node.Name} is the primary of slot {slot}", cancellationToken);
        return primary;
    }

    /// <summary>Moves a slot and its keys to another primary.</summary>
    /// <param name="slot">The slot.</param>
    /// <param name="from">The primary that serves the slot.</param>
    /// <param name="to">The primary that takes over the slot.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. To complete a cancelled move, call the method again.
    /// </param>
    internal Task MoveSlotAsync(int slot, RedisNode from, RedisNode to, CancellationToken cancellationToken = default)
        => _mover.MoveSlotAsync(slot, from, to, cancellationToken);

    /// <summary>Marks a slot as moving, but leaves all its keys on the source.</summary>
    internal async Task BeginMoveAsync(int slot, RedisNode from, RedisNode to, CancellationToken cancellationToken = default)
    {
        await using var source = Control.LinkTo(from, TimeSpan.FromSeconds(60));
        await using var target = Control.LinkTo(to);
        await SlotMover.BeginMoveAsync(slot, source, target, cancellationToken);
    }

    /// <summary>Begins to move a slot, and stops after one key, as if the move had been interrupted.</summary>
    internal async Task MoveSlotPartlyAsync(int slot, RedisNode from, RedisNode to, CancellationToken cancellationToken = default)
    {
        await BeginMoveAsync(slot, from, to, cancellationToken);
        await using var source = Control.LinkTo(from, TimeSpan.FromSeconds(60));
        await _mover.TryMoveKeysAsync(slot, source, to, maxCount: 1, cancellationToken);
    }
}
