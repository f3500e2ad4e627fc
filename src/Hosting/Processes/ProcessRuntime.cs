using System.Globalization;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using PortAllocator = AspireRedis.Topology.PortAllocator;

namespace AspireRedis.Hosting.Processes;

/// <summary>Runs nodes as processes of the installed <c>redis-server</c>. Each node has its own directory.</summary>
/// <param name="deploymentName">The name of the deployment.</param>
/// <param name="server">The installed executable.</param>
internal sealed class ProcessRuntime(string deploymentName, RedisServerBinary server) : INodeRuntime
{
    private readonly HashSet<int> _reservedPorts = [];
    private string _dataDirectory = Path.Combine(Path.GetTempPath(), $"aspireredis-{deploymentName}-{Guid.NewGuid():N}");

    public string InstanceProperty => "executable.pid";

    public bool HasOwnAddresses => false;

    public string ThisMachine => "127.0.0.1";

    public string CertificateDirectory => Path.Combine(_dataDirectory, "tls");

    public string? CertificateDirectoryOnNodes => null;

    public IResourceBuilder<IRedisNodeResource> AddNode(
        IDistributedApplicationBuilder builder, RedisDeploymentResource deployment, string nodeName, RedisRole role)
    {
        var port = NewPort();
        return builder
            .AddResource(new RedisNodeExecutable(
                $"{deployment.Name}-{nodeName}", nodeName, role, deployment, server.Path, Path.Combine(_dataDirectory, nodeName)))
            .WithArgs(async context =>
            {
                var topology = await deployment.PreparedAsync(context.CancellationToken);
                var node = topology.Nodes.First(n => n.Name == nodeName);
                var replicaOf = await ReturningServer.ArgumentsAsync(deployment, node, context.CancellationToken);
                foreach (var argument in RedisTopology.Arguments(node, _dataDirectory).Concat(replicaOf))
                {
                    context.Args.Add(argument);
                }
            })
            .WithEndpoint(port: port, targetPort: port, scheme: "redis", name: RedisNodeEndpoint.Name, isProxied: false);
    }

    public void KeepData(IDistributedApplicationBuilder builder, RedisDeploymentResource deployment, string? directory)
    {
        var store = builder.Configuration["Aspire:Store:Path"] ?? Path.Combine(builder.AppHostDirectory, "obj");
        _dataDirectory = directory ?? Path.Combine(store, ".redis", deployment.Name);
    }

    /// <summary>Reuses the directories and ports of an earlier run, because the nodes identify each other by their ports.</summary>
    public void TakeOverData(IDistributedApplicationBuilder builder, RedisDeploymentResource deployment)
    {
        foreach (var node in deployment.Nodes)
        {
            var directory = Path.Combine(_dataDirectory, node.NodeName);
            node.Annotations.OfType<ExecutableAnnotation>().Last().WorkingDirectory = directory;
            var path = Path.Combine(directory, node.FirstRole == RedisRole.Sentinel ? "sentinel.conf" : "redis.conf");
            var endpoint = node.Endpoint();
            endpoint.Port = endpoint.TargetPort = ReserveEarlierPort(path, deployment.Tls is null ? "port" : "tls-port");
        }
        // New nodes get their ports last, so that they cannot take a port that an existing node needs.
        foreach (var endpoint in deployment.Nodes.Select(node => node.Endpoint()).Where(endpoint => endpoint.Port is null))
        {
            endpoint.Port = endpoint.TargetPort = NewPort();
        }
    }

    public Task<KeptData?> FindKeptDataAsync(RedisDeploymentResource deployment, CancellationToken cancellationToken)
        => Task.FromResult(Directory.Exists(_dataDirectory) && !OperatingSystem.IsWindows() ? new KeptData(["sh"], _dataDirectory) : null);

    public async Task<NodeLayout> PrepareAsync(RedisDeploymentResource deployment, CancellationToken cancellationToken)
    {
        await KeptData.RequireSafeStartAsync(deployment, cancellationToken);
        var layout = await deployment.LayOutAsync(
            (name, _) => new RedisAddress("127.0.0.1", deployment.Nodes.First(n => n.NodeName == name).HostPort()),
            BusPortOf, bind: null, cancellationToken);
        foreach (var node in layout.Nodes)
        {
            layout.WriteConfiguration(node, _dataDirectory);
        }
        return layout;
    }

    public RedisAddress ReachedAt(IRedisNodeResource resource, RedisNode node) => node.Address;

    public Task StartedAsync(RedisNode node, string instance, CancellationToken cancellationToken) => Task.CompletedTask;

    public Task KillAsync(string instance, CancellationToken cancellationToken) => SignalAsync(instance, UnixSignal.Kill);

    public Task FreezeAsync(string instance, CancellationToken cancellationToken) => SignalAsync(instance, UnixSignal.Stop);

    public Task UnfreezeAsync(string instance, CancellationToken cancellationToken) => SignalAsync(instance, UnixSignal.Continue);

    public Task<string> FilesAsync(string instance, string directory, string copyTo, CancellationToken cancellationToken)
        => Task.FromResult(directory);

    public Task CleanUpAsync(RedisDeploymentResource deployment)
    {
        try
        {
            if (!deployment.KeepsData)
            {
                Directory.Delete(_dataDirectory, recursive: true);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // A node may still be writing a file. The remaining files can stay, because the directory is temporary.
        }
        return Task.CompletedTask;
    }

    private int BusPortOf(string nodeName)
        => ReserveEarlierPort(Path.Combine(_dataDirectory, nodeName, "redis.conf"), "cluster-port") ?? NewPort();

    private int NewPort()
    {
        var port = PortAllocator.Next();
        _reservedPorts.Add(port);
        return port;
    }

    private int? ReserveEarlierPort(string path, string directive)
    {
        if (EarlierPort(path, directive) is not { } port)
        {
            return null;
        }
        // AddNode reserves random ports before the data directory is known, so it may already have reserved this one.
        if (!_reservedPorts.Contains(port) && PortAllocator.Next(port) != port)
        {
            throw new InvalidOperationException($"The node configured in {path} needs port {port}, but another program is using it. "
                + $"Stop that program, or delete {_dataDirectory} with all its data.");
        }
        _reservedPorts.Add(port);
        return port;
    }

    /// <summary>Returns a port from the configuration file of an earlier run; null if there is no file or the port is disabled.</summary>
    private static int? EarlierPort(string path, string directive)
        => File.Exists(path) && File.ReadLines(path).FirstOrDefault(l => l.StartsWith($"{directive} ", StringComparison.Ordinal)) is { } line
            && int.Parse(line[(directive.Length + 1)..], CultureInfo.InvariantCulture) is > 0 and var port ? port : null;

    private static Task SignalAsync(string instance, int signal)
        => UnixSignal.Send(int.Parse(instance, CultureInfo.InvariantCulture), signal)
            ? Task.CompletedTask
            : throw new InvalidOperationException($"Process {instance} is not running.");
}
