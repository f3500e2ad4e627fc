using System.Collections.ObjectModel;
using AspireRedis.Hosting.Processes;
using AspireRedis.Topology;

namespace AspireRedis.LocalServers;

/// <summary>Runs a Redis Cluster as local processes. They exit when the current process does. Unix only. Safe for concurrent use.</summary>
public sealed class LocalCluster : IAsyncDisposable
{
    /// <summary>The default time limit for the cluster to become healthy, and for a failover: 90 s.</summary>
    public static readonly TimeSpan DefaultBound = TimeSpan.FromSeconds(90);

    private readonly Dictionary<string, RedisProcess> _processes = [];
    private readonly bool _deleteDirectory;

    private LocalCluster(RedisClusterTopology topology, string directory, bool deleteDirectory)
    {
        Topology = topology;
        Control = new RedisClusterControl(topology);
        Directory = Path.GetFullPath(directory);
        _deleteDirectory = deleteDirectory;
        Processes = new ReadOnlyDictionary<string, RedisProcess>(_processes);
    }

    /// <summary>Gets the topology of the cluster.</summary>
    internal RedisClusterTopology Topology { get; }

    /// <summary>Gets the path of the directory that contains one directory for each node.</summary>
    public string Directory { get; }

    /// <summary>Gets the processes by node name.</summary>
    public IReadOnlyDictionary<string, RedisProcess> Processes { get; }

    /// <summary>Gets the client that queries the nodes and moves slots.</summary>
    internal RedisClusterControl Control { get; }

    /// <summary>Gets the process of a node.</summary>
    /// <param name="node">A node of <see cref="Topology"/>.</param>
    internal RedisProcess this[RedisNode node] => _processes[(node ?? throw new ArgumentNullException(nameof(node))).Name];

    /// <summary>Starts all nodes, forms the cluster if the nodes are new, and waits until the cluster is healthy.</summary>
    /// <param name="topology">The topology to start.</param>
    /// <param name="directory">The directory in which each node gets its own directory.</param>
    /// <param name="deleteDirectory">Whether disposal deletes <paramref name="directory"/>. Default false.</param>
    /// <param name="bound">The time limit for each step. Default <see cref="DefaultBound"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation stops all started processes.</param>
    /// <returns>The running cluster.</returns>
    /// <exception cref="InvalidOperationException">
    /// <c>redis-server</c> was not found, or a node exited immediately after it started.
    /// </exception>
    /// <exception cref="TimeoutException">The cluster did not become healthy in time. The message says what is missing.</exception>
    internal static async Task<LocalCluster> StartAsync(RedisClusterTopology topology, string directory, bool deleteDirectory = false,
        TimeSpan? bound = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(topology);
        ArgumentException.ThrowIfNullOrEmpty(directory);
        topology = TestRunTls.Applied(topology);
        var cluster = new LocalCluster(topology, directory, deleteDirectory);
        try
        {
            var binary = RedisServerBinary.Find();
            // Waits for all nodes before it rethrows an error. Otherwise, a node that starts later would not be stopped.
            await Task.WhenAll(topology.Nodes.Select(async node =>
            {
                var process = await RedisProcess.StartAsync(topology, node, cluster.Directory, binary, bound, cancellationToken);
                lock (cluster._processes)
                {
                    cluster._processes.Add(node.Name, process);
                }
            }));
            await cluster.Control.FormAsync(bound ?? DefaultBound, cancellationToken);
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Waits until every slot has a primary, all nodes agree on the slots, and every replica is in sync. All nodes must be running.
    /// </summary>
    /// <param name="bound">The time limit. Default <see cref="DefaultBound"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="TimeoutException">The time limit elapsed. The message says what is missing.</exception>
    public Task WaitUntilWholeAsync(TimeSpan? bound = null, CancellationToken cancellationToken = default)
        => Poll.UntilAsync(Control.MissingAsync, bound ?? DefaultBound, "the cluster is healthy", cancellationToken);

    /// <summary>Returns the primary of a slot, according to the reachable nodes.</summary>
    /// <param name="slot">The slot.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="InvalidOperationException">No reachable node knows a primary for the slot.</exception>
    internal Task<RedisNode> PrimaryOfAsync(int slot, CancellationToken cancellationToken = default)
        => Control.PrimaryOfAsync(slot, cancellationToken);

    /// <summary>
    /// Waits for a failover, that is, until a node other than <paramref name="node"/> reports that it is the primary of the slot.
    /// </summary>
    /// <param name="slot">The slot.</param>
    /// <param name="node">The primary before the failover.</param>
    /// <param name="bound">The time limit. Default <see cref="DefaultBound"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The new primary.</returns>
    /// <exception cref="TimeoutException">The time limit elapsed.</exception>
    internal async Task<RedisNode> WaitForPrimaryOtherThanAsync(int slot, RedisNode node, TimeSpan? bound = null,
        CancellationToken cancellationToken = default)
    {
        var primary = node;
        await Poll.UntilAsync(async token =>
        {
            primary = await PrimaryOfAsync(slot, token);
            return primary == node ? $"{node.Name} is still the primary"
                : ((object?[])(await Control.ExecuteAsync(primary, token, "ROLE"))!)[0] is "master" ? null
                : $"{primary.Name} was elected, but still reports that it is a replica";
        }, bound ?? DefaultBound, $"a node other than {node.Name} is the primary of slot {slot}", cancellationToken);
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
        => Control.MoveSlotAsync(slot, from, to, cancellationToken);

    /// <summary>Stops every node. Deletes the directory if <c>deleteDirectory</c> was true.</summary>
    /// <returns>A task that completes when all processes have exited.</returns>
    public async ValueTask DisposeAsync()
    {
        // Uses SIGKILL, because the data is no longer needed. After SIGTERM, a primary would wait for its replica.
        foreach (var process in _processes.Values)
        {
            if (_deleteDirectory)
            {
                process.Kill();
            }
            await process.DisposeAsync();
        }

        if (_deleteDirectory && System.IO.Directory.Exists(Directory))
        {
            System.IO.Directory.Delete(Directory, recursive: true);
        }
    }
}
