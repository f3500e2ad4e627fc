using System.Collections.Concurrent;
using AspireRedis.Hosting;
using AspireRedis.Topology;

namespace AspireRedis.LocalServers;

/// <summary>Runs Redis nodes as local processes. They exit when the current process does. Unix only. Safe for concurrent use.</summary>
public abstract class LocalDeployment : IAsyncDisposable
{
    /// <summary>The time limit for the nodes to become healthy, and for a failover: 90 s.</summary>
    public static readonly TimeSpan DefaultBound = TimeSpan.FromSeconds(90);

    private readonly bool _isTemporary;

    private protected LocalDeployment(string? directory)
    {
        _isTemporary = directory is null;
        // ./test sets this variable to a file system in memory. Benchmarks use the disk.
        var temporary = Environment.GetEnvironmentVariable("REDIS_TEMP_DIRECTORY") ?? Path.GetTempPath();
        Directory = Path.GetFullPath(directory ?? Path.Combine(temporary, $"aspire-redis-{Guid.NewGuid():N}"));
    }

    /// <summary>Gets the path of the directory that contains one directory for each node.</summary>
    public string Directory { get; }

    /// <summary>Gets the processes by node name.</summary>
    public IReadOnlyDictionary<string, RedisProcess> Processes => Started;

    /// <summary>Gets all nodes, including Sentinels and lock nodes.</summary>
    internal abstract IReadOnlyList<RedisNode> Nodes { get; }

    /// <summary>Gets the connection string for the library.</summary>
    public abstract string ConnectionString { get; }

    private protected ConcurrentDictionary<string, RedisProcess> Started { get; } = [];

    /// <summary>Gets the process of a node.</summary>
    internal RedisProcess this[RedisNode node] => Started[node.Name];

    /// <summary>Returns a connection string for StackExchange.Redis that names the current primary, or the nodes of a cluster.</summary>
    public abstract Task<string> DirectConnectionStringAsync(CancellationToken cancellationToken = default);

    /// <summary>Returns null if all nodes are running, agree on the primaries, and can fail over. Otherwise, says why not.</summary>
    public abstract Task<string?> MissingAsync(CancellationToken cancellationToken);

    /// <summary>Waits until <see cref="MissingAsync"/> finds no problem.</summary>
    /// <exception cref="TimeoutException">The time limit elapsed. The message says what is missing.</exception>
    public Task WaitUntilCompleteAsync(TimeSpan? bound = null, CancellationToken cancellationToken = default)
        => Poll.UntilAsync(MissingAsync, bound ?? DefaultBound, "all Redis nodes are healthy", cancellationToken);

    /// <summary>Restarts all nodes that are not running.</summary>
    public Task StartMissingAsync(CancellationToken cancellationToken)
        => Task.WhenAll(Started.Values.Select(process => process.StartAsync(cancellationToken)));

    /// <summary>Stops every node, and deletes a temporary directory.</summary>
    public async ValueTask DisposeAsync()
    {
        GC.SuppressFinalize(this);
        // Stops the Sentinels first, so that they do not start a failover.
        foreach (var processes in Started.Values.GroupBy(process => process.Node.Role != RedisRole.Sentinel).OrderBy(group => group.Key))
        {
            await Task.WhenAll(processes.Select(async process =>
            {
                if (_isTemporary)
                {
                    // The data is no longer needed. After SIGTERM, a primary would wait for its replicas.
                    process.Kill();
                }
                await process.DisposeAsync();
            }));
        }
        if (_isTemporary && System.IO.Directory.Exists(Directory))
        {
            System.IO.Directory.Delete(Directory, recursive: true);
        }
    }

    /// <summary>Runs the steps that start a deployment. If one fails, stops the nodes that have started.</summary>
    private protected static async Task<T> StartAsync<T>(T deployment, Func<T, Task> startAsync)
        where T : LocalDeployment
    {
        try
        {
            await startAsync(deployment);
            return deployment;
        }
        catch
        {
            await deployment.DisposeAsync();
            throw;
        }
    }

    // Waits for all nodes before it rethrows an error. Otherwise, a node that starts later would not be stopped.
    private protected Task StartNodesAsync(NodeLayout layout, IEnumerable<RedisNode> nodes, CancellationToken cancellationToken)
        => Task.WhenAll(
            nodes.Select(async node => Started[node.Name] = await RedisProcess.StartAsync(layout, node, Directory, cancellationToken)));
}
