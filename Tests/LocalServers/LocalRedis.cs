using AspireRedis.Hosting;
using AspireRedis.Topology;

namespace AspireRedis.LocalServers;

/// <summary>Runs a primary with its replicas, Sentinels and lock nodes.</summary>
public sealed class LocalRedis : LocalDeployment
{
    private RedisTopologyProbe _probe;
    private int _replacements;

    private LocalRedis(RedisTopology topology, string? directory)
        : base(directory) => (Topology, _probe) = (topology, new RedisTopologyProbe(topology));

    /// <summary>Gets the current topology. <see cref="ReplaceSentinelsAsync"/> changes it.</summary>
    internal RedisTopology Topology { get; private set; }

    internal override IReadOnlyList<RedisNode> Nodes => Topology.Nodes;

    public override string ConnectionString => Topology.ConnectionString;

    /// <summary>Starts all nodes, and waits until they are healthy.</summary>
    /// <param name="topology">The topology to start.</param>
    /// <param name="directory">
    /// The directory for the nodes, or null for a temporary one. If it exists from an earlier run, the nodes keep their data and roles.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation stops all started processes.</param>
    /// <exception cref="StopWaitingException">A node exited immediately after it started.</exception>
    /// <exception cref="TimeoutException">The nodes did not become healthy in time. The message says what is missing.</exception>
    internal static Task<LocalRedis> StartAsync(
        RedisTopology topology, string? directory = null, CancellationToken cancellationToken = default)
        => StartAsync(new LocalRedis(TestRunTls.Applied(topology), directory), redis => redis.StartAllAsync(cancellationToken));

    public override async Task<string> DirectConnectionStringAsync(CancellationToken cancellationToken = default)
        => Topology.ConnectionStringOf(await CurrentPrimaryAsync(cancellationToken));

    public override Task<string?> MissingAsync(CancellationToken cancellationToken) => _probe.FindProblemAsync(cancellationToken);

    /// <inheritdoc cref="RedisTopologyProbe.CurrentPrimaryAsync"/>
    internal Task<RedisNode> CurrentPrimaryAsync(CancellationToken cancellationToken = default)
        => _probe.CurrentPrimaryAsync(cancellationToken);

    /// <summary>Updates the priorities of the servers once. An AppHost does this every second.</summary>
    internal async Task UpdatePrioritiesAsync(CancellationToken cancellationToken = default)
    {
        var reports = await _probe.ReportAsync(cancellationToken, Topology.Servers);
        await _probe.UpdatePrioritiesAsync(reports, cancellationToken);
    }

    /// <summary>Waits for a failover, that is, until a server other than <paramref name="node"/> reports that it is the primary.</summary>
    /// <param name="node">The primary before the failover.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The new primary.</returns>
    /// <exception cref="TimeoutException">The time limit elapsed.</exception>
    internal async Task<RedisNode> WaitForPrimaryOtherThanAsync(RedisNode node, CancellationToken cancellationToken = default)
    {
        var primary = node;
        await Poll.UntilAsync(
            async token =>
            {
                primary = await CurrentPrimaryAsync(token);
                return primary == node ? $"{node.Name} is still the primary"
                    : (await _probe.ReportAsync(token, [primary]))[primary] is not { IsPrimary: true }
                        ? $"{primary.Name} was elected, but is still a replica"
                    : null;
            },
            DefaultBound,
            $"a server other than {node.Name} is the primary",
            cancellationToken);
        return primary;
    }

    /// <summary>
    /// Replaces all Sentinels, as an operator would: starts the same number on other ports, kills the old Sentinels, and makes the new ones
    /// forget them (<c>SENTINEL RESET</c>). Updates <see cref="Topology"/>.
    /// </summary>
    /// <param name="place">Returns the address for each new Sentinel. Null to keep the hosts and use free ports.</param>
    /// <param name="reset">Whether to run <c>SENTINEL RESET</c>. Without it, the new Sentinels keep listing the old ones.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="TimeoutException">The new Sentinels did not find all nodes in time. The message says what is missing.</exception>
    internal async Task ReplaceSentinelsAsync(Func<RedisNode, RedisAddress>? place = null, bool reset = true,
        CancellationToken cancellationToken = default)
    {
        var (old, former) = (Topology, Topology.Sentinels.Select(sentinel => this[sentinel]).ToList());
        var primary = await CurrentPrimaryAsync(cancellationToken);
        var to = old.Sentinels.ToDictionary(s => s.Name, s => place?.Invoke(s) ?? new RedisAddress(s.Host, PortAllocator.Next()));
        // This topology is used only to write the configuration files, which must name the current primary. After a failover, that is not
        // the original primary.
        var watching = new RedisTopology(old.Options, (name, role) => role == RedisRole.Sentinel ? to[name]
            : name == old.Primary.Name ? primary.Address
            : name == primary.Name ? old.Primary.Address
            : old.Nodes.First(n => n.Name == name).Address);
        var directory = Path.Combine(Directory, $"replacement-{++_replacements}");
        var started = new List<RedisProcess>();
        foreach (var sentinel in watching.Sentinels)
        {
            started.Add(await RedisProcess.StartAsync(watching, sentinel, directory, cancellationToken));
        }
        foreach (var sentinel in former.Concat(started))
        {
            await Poll.UntilAsync(token => SeesAsync(sentinel, (2 * started.Count) - 1, token), DefaultBound,
                $"{sentinel.Node} knows all other Sentinels", cancellationToken);
        }
        former.ForEach(p => p.Kill());
        foreach (var sentinel in reset ? started : [])
        {
            // Resets one Sentinel at a time, so that the others can still start a failover.
            await sentinel.ExecuteAsync(cancellationToken, "SENTINEL", "RESET", old.Options.ServiceName);
            await Poll.UntilAsync(token => SeesAsync(sentinel, started.Count - 1, token), DefaultBound,
                $"{sentinel.Node} knows the other new Sentinels again", cancellationToken);
        }
        foreach (var process in former)
        {
            await process.DisposeAsync();
        }
        started.ForEach(p => Started[p.Node.Name] = p);
        Topology = new RedisTopology(old.Options, (name, role) => role == RedisRole.Sentinel ? to[name]
            : old.Nodes.First(n => n.Name == name).Address);
        _probe = new RedisTopologyProbe(Topology);
        if (reset)
        {
            await WaitUntilCompleteAsync(null, cancellationToken);
        }

        async Task<string?> SeesAsync(RedisProcess sentinel, int count, CancellationToken token)
        {
            var seen = (object?[])(await sentinel.ExecuteAsync(token, "SENTINEL", "SENTINELS", old.Options.ServiceName))!;
            return seen.Length == count ? null : $"it knows {seen.Length} of {count} Sentinels";
        }
    }

    private async Task StartAllAsync(CancellationToken cancellationToken)
    {
        var isNew = !Topology.Nodes.Any(n => File.Exists(RedisTopology.ConfigurationPath(n, Directory)));
        Topology.WriteConfiguration(Directory);

        // Starts the last known primary first, because a replica that cannot reach its primary waits one second before it retries.
        foreach (var byRole in Topology.Servers.GroupBy(FollowsAnother).OrderBy(g => g.Key))
        {
            await StartNodesAsync(Topology, byRole, cancellationToken);
        }

        if (isNew && Topology.Options is { Standby: null, OnlyLockNodes: false })
        {
            // Waits for the replicas before it starts the Sentinels. A Sentinel looks for replicas at startup, and then only every 10 s.
            await Poll.UntilAsync(
                async token => _probe.FindServerProblem(Topology.Primary, await _probe.ReportAsync(token, Topology.Servers)),
                DefaultBound, "the replicas are in sync", cancellationToken);
        }

        await StartNodesAsync(Topology, [.. Topology.Sentinels, .. Topology.LockNodes], cancellationToken);
        await WaitUntilCompleteAsync(null, cancellationToken);
    }

    private bool FollowsAnother(RedisNode node) =>
        File.ReadLines(RedisTopology.ConfigurationPath(node, Directory)).Any(l => l.StartsWith("replicaof ", StringComparison.Ordinal));
}
