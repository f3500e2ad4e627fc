using System.Collections.ObjectModel;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Processes;
using AspireRedis.Topology;

namespace AspireRedis.LocalServers;

/// <summary>
/// Runs a Redis topology as local processes. They exit when the current process does. Unix only. Safe for concurrent use.
/// </summary>
public sealed class LocalRedis : IAsyncDisposable
{
    /// <summary>The default time limit for the topology to become healthy, and for a failover: 90 s.</summary>
    public static readonly TimeSpan DefaultBound = TimeSpan.FromSeconds(90);

    private readonly Dictionary<string, RedisProcess> _processes = [];
    private readonly bool _deleteDirectory;
    private RedisTopologyProbe _probe;
    private int _replacements;

    private LocalRedis(RedisTopology topology, string directory, bool deleteDirectory)
    {
        Topology = topology;
        _probe = new RedisTopologyProbe(topology);
        Directory = Path.GetFullPath(directory);
        _deleteDirectory = deleteDirectory;
        Processes = new ReadOnlyDictionary<string, RedisProcess>(_processes);
    }

    /// <summary>Gets the current topology. <see cref="ReplaceSentinelsAsync"/> changes it.</summary>
    internal RedisTopology Topology { get; private set; }

    /// <summary>Gets the path of the directory that contains one directory for each node.</summary>
    public string Directory { get; }

    /// <summary>Gets the processes by node name.</summary>
    public IReadOnlyDictionary<string, RedisProcess> Processes { get; }

    /// <summary>Gets the process of a node.</summary>
    /// <param name="node">A node of <see cref="Topology"/>.</param>
    internal RedisProcess this[RedisNode node] => _processes[(node ?? throw new ArgumentNullException(nameof(node))).Name];

    /// <summary>
    /// Starts the servers, then the Sentinels, then the lock nodes, and then calls <see cref="WaitUntilCompleteAsync"/>. If the directory
    /// exists from an earlier run, the nodes keep their data and roles.
    /// </summary>
    /// <param name="topology">The topology to start.</param>
    /// <param name="directory">The directory in which each node gets its own directory.</param>
    /// <param name="deleteDirectory">Whether disposal deletes <paramref name="directory"/>. Default false.</param>
    /// <param name="bound">The time limit for each step. Default <see cref="DefaultBound"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation stops all started processes.</param>
    /// <returns>The running topology.</returns>
    /// <exception cref="InvalidOperationException">
    /// <c>redis-server</c> was not found, the configuration from an earlier run uses another port, or a node exited immediately after it
    /// started.
    /// </exception>
    /// <exception cref="TimeoutException">
    /// A node did not respond, or the topology did not become healthy in time. The message says what is missing.
    /// </exception>
    internal static async Task<LocalRedis> StartAsync(
        RedisTopology topology,
        string directory,
        bool deleteDirectory = false,
        TimeSpan? bound = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(topology);
        ArgumentException.ThrowIfNullOrEmpty(directory);
        var redis = new LocalRedis(TestRunTls.Applied(topology), directory, deleteDirectory);
        try
        {
            await redis.StartAllAsync(bound ?? DefaultBound, cancellationToken);
            return redis;
        }
        catch
        {
            await redis.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Waits until the topology is healthy. One server must be the primary, and all others must be in sync with it. Every Sentinel must
    /// know the primary and the other Sentinels, and be able to start a failover. All nodes must be running.
    /// </summary>
    /// <param name="bound">The time limit. Default <see cref="DefaultBound"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>A task that completes when the topology is healthy.</returns>
    /// <exception cref="TimeoutException">The time limit elapsed. The message says what is missing.</exception>
    public Task WaitUntilCompleteAsync(TimeSpan? bound = null, CancellationToken cancellationToken = default) =>
        Poll.UntilAsync(_probe.MissingAsync, bound ?? DefaultBound, "the Redis topology is healthy", cancellationToken);

    /// <inheritdoc cref="RedisTopologyProbe.CurrentPrimaryAsync"/>
    internal Task<RedisNode> CurrentPrimaryAsync(CancellationToken cancellationToken = default)
        => _probe.CurrentPrimaryAsync(cancellationToken);

    /// <summary>Waits for a failover, that is, until a server other than <paramref name="node"/> reports that it is the primary.</summary>
    /// <param name="node">The primary before the failover.</param>
    /// <param name="bound">The time limit. Default <see cref="DefaultBound"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The new primary.</returns>
    /// <exception cref="TimeoutException">The time limit elapsed.</exception>
    internal async Task<RedisNode> WaitForPrimaryOtherThanAsync(RedisNode node, TimeSpan? bound = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(node);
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
            bound ?? DefaultBound,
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
    /// <param name="bound">The time limit for each step. Default <see cref="DefaultBound"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="TimeoutException">The new Sentinels did not find all nodes in time. The message says what is missing.</exception>
    internal async Task ReplaceSentinelsAsync(Func<RedisNode, RedisAddress>? place = null, bool reset = true, TimeSpan? bound = null,
        CancellationToken cancellationToken = default)
    {
        var (old, former) = (Topology, Of(Topology.Sentinels).ToList());
        var primary = await CurrentPrimaryAsync(cancellationToken);
        var to = old.Sentinels.ToDictionary(s => s.Name, s => place?.Invoke(s) ?? new RedisAddress(s.Host, PortAllocator.Next()));
        // This topology is used only to write the configuration files, which must name the current primary. After a failover, that is not
        // the original primary.
        var watching = RedisTopology.Create(old.Options, (name, role) => role == RedisRole.Sentinel ? to[name]
            : name == old.Primary.Name ? primary.Address
            : name == primary.Name ? old.Primary.Address
            : old.Nodes.First(n => n.Name == name).Address);
        var directory = Path.Combine(Directory, $"replacement-{++_replacements}");
        var started = new List<RedisProcess>();
        foreach (var sentinel in watching.Sentinels)
        {
            started.Add(await RedisProcess.StartAsync(watching, sentinel, directory, null, bound, cancellationToken));
        }
        foreach (var sentinel in former.Concat(started))
        {
            await Poll.UntilAsync(token => SeesAsync(sentinel, (2 * started.Count) - 1, token), bound ?? DefaultBound,
                $"{sentinel.Node} knows all other Sentinels", cancellationToken);
        }
        former.ForEach(p => p.Kill());
        foreach (var sentinel in reset ? started : [])
        {
            // Resets one Sentinel at a time, so that the others can still start a failover.
            await sentinel.ExecuteAsync(cancellationToken, "SENTINEL", "RESET", old.Options.ServiceName);
            await Poll.UntilAsync(token => SeesAsync(sentinel, started.Count - 1, token), bound ?? DefaultBound,
                $"{sentinel.Node} knows the other new Sentinels again", cancellationToken);
        }
        foreach (var process in former)
        {
            await process.DisposeAsync();
        }
        started.ForEach(p => _processes[p.Node.Name] = p);
        Topology = RedisTopology.Create(old.Options, (name, role) => role == RedisRole.Sentinel ? to[name]
            : old.Nodes.First(n => n.Name == name).Address);
        _probe = new RedisTopologyProbe(Topology);
        if (reset)
        {
            await WaitUntilCompleteAsync(bound, cancellationToken);
        }

        async Task<string?> SeesAsync(RedisProcess sentinel, int count, CancellationToken token)
        {
            var seen = (object?[])(await sentinel.ExecuteAsync(token, "SENTINEL", "SENTINELS", old.Options.ServiceName))!;
            return seen.Length == count ? null : $"it knows {seen.Length} of {count} Sentinels";
        }
    }

    /// <summary>
    /// Stops every node with <see cref="RedisProcess.StopAsync"/>. Stops the Sentinels first, so that they do not start a failover.
    /// </summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>A task that completes when all processes have exited.</returns>
    public async Task StopAsync(CancellationToken cancellationToken = default)
    {
        await Task.WhenAll(Of(Topology.Sentinels).Select(p => p.StopAsync(null, cancellationToken)));
        await Task.WhenAll(Of(Topology.Nodes).Select(p => p.StopAsync(null, cancellationToken)));
    }

    /// <summary>Stops every node. Deletes the directory if <c>deleteDirectory</c> was true.</summary>
    /// <returns>A task that completes when all processes have exited.</returns>
    public async ValueTask DisposeAsync()
    {
        if (_deleteDirectory)
        {
            // Uses SIGKILL, because the data is no longer needed. After SIGTERM, a primary would wait for its replicas.
            foreach (var process in Of([.. Topology.Sentinels, .. Topology.Nodes]))
            {
                process.Kill();
            }
        }
        await StopAsync();
        foreach (var process in Of(Topology.Nodes))
        {
            await process.DisposeAsync();
        }

        if (_deleteDirectory && System.IO.Directory.Exists(Directory))
        {
            System.IO.Directory.Delete(Directory, recursive: true);
        }
    }

    private IEnumerable<RedisProcess> Of(IReadOnlyList<RedisNode> nodes) =>
        nodes.Select(n => _processes.GetValueOrDefault(n.Name)).OfType<RedisProcess>();

    private async Task StartAllAsync(TimeSpan bound, CancellationToken cancellationToken)
    {
        var binary = RedisServerBinary.Find();
        var isNew = !Topology.Nodes.Any(n => File.Exists(RedisTopology.ConfigurationPath(n, Directory)));
        Topology.WriteConfiguration(Directory);

        // Starts the last known primary first, because a replica that cannot reach its primary waits one second before it retries.
        foreach (var byRole in Topology.Servers.GroupBy(FollowsAnother).OrderBy(g => g.Key))
        {
            await StartNodesAsync(byRole);
        }

        if (isNew && Topology.Options is { Standby: null, OnlyLockNodes: false })
        {
            // Waits for the replicas before it starts the Sentinels. A Sentinel looks for replicas at startup, and then only every 10 s.
            await Poll.UntilAsync(async token => _probe.MissingServers(Topology.Primary, await _probe.ReportAsync(token, Topology.Servers)),
                bound, "the replicas are in sync", cancellationToken);
        }

        await StartNodesAsync(Topology.Sentinels);
        await StartNodesAsync(Topology.LockNodes);
        await WaitUntilCompleteAsync(bound, cancellationToken);

        async Task StartNodesAsync(IEnumerable<RedisNode> nodes)
        {
            var starting = nodes.Select(async n =>
            {
                var process = await RedisProcess.StartAsync(Topology, n, Directory, binary, bound, cancellationToken);
                lock (_processes)
                {
                    _processes.Add(n.Name, process);
                }
            });
            // Waits for all nodes before it rethrows an error. Otherwise, a node that starts later would not be stopped.
            await Task.WhenAll(starting);
        }
    }

    private bool FollowsAnother(RedisNode node) =>
        File.ReadLines(RedisTopology.ConfigurationPath(node, Directory)).Any(l => l.StartsWith("replicaof ", StringComparison.Ordinal));
}
