using System.Globalization;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Executables;

/// <summary>Runs nodes as processes of the installed <c>redis-server</c>. Each node has its own directory.</summary>
/// <param name="deploymentName">The name of the deployment.</param>
/// <param name="server">The installed executable.</param>
internal sealed class ExecutableRuntime(string deploymentName, RedisServerBinary server) : INodeRuntime
{
    private readonly ReservedPorts _ports = new();
    private string _dataDirectory =
        Path.Combine(Path.GetTempPath(), $"aspireredis-{deploymentName}-{Guid.NewGuid():N}");

    public string InstanceProperty => "executable.pid";

    public bool HasOwnAddresses => false;

    public string ThisMachine => "127.0.0.1";

    // Kept data is in the project's folder, whose path can contain characters that a connection string cannot.
    public string CertificateDirectory { get; } = Path.Combine(Path.GetTempPath(), $"aspireredis-tls-{Guid.NewGuid():N}");

    public string? CertificateDirectoryOnNodes => null;

    public IResourceBuilder<IRedisNodeResource> AddNode(
        IDistributedApplicationBuilder builder,
        RedisDeploymentResource deployment,
        string nodeName,
        RedisRole role)
    {
        var port = _ports.ReserveAny();
        var resource = new RedisNodeExecutable(
            deployment.CreateResourceName(nodeName),
            nodeName,
            role,
            deployment,
            server.Path,
            Path.Combine(_dataDirectory, nodeName));
        return builder
            .AddResource(resource)
            .WithArgs(async context =>
            {
                await deployment.WaitForLayoutAsync(context.CancellationToken);
                var node = deployment.NodeOf(resource);
                var replicaOf = await ReturningServer.ArgumentsAsync(deployment, node, context.CancellationToken);
                foreach (var argument in RedisTopology.Arguments(node, _dataDirectory).Concat(replicaOf))
                {
                    context.Args.Add(argument);
                }
            })
            .WithEndpoint(port: port, targetPort: port, scheme: "redis", name: NodeAnnotations.EndpointName, isProxied: false);
    }

    /// <summary>Reuses the directories and ports of an earlier run, because the nodes identify each other by their ports.</summary>
    public void TakeOverData(IDistributedApplicationBuilder builder, RedisDeploymentResource deployment)
    {
        var store = builder.Configuration["Aspire:Store:Path"] ?? Path.Combine(builder.AppHostDirectory, "obj");
        _dataDirectory = Path.Combine(store, ".redis", deployment.Name);
        foreach (var node in deployment.Nodes)
        {
            var directory = Path.Combine(_dataDirectory, node.NodeName);
            node.Annotations.OfType<ExecutableAnnotation>().Last().WorkingDirectory = directory;
            var file = node.FirstRole == RedisRole.Sentinel ? "sentinel.conf" : "redis.conf";
            var directive = deployment.TlsEnabled ? "tls-port" : "port";
            SetPort(node, ReserveEarlierPort(Path.Combine(directory, file), directive));
        }

        // New nodes get their ports last, so that they cannot take a port that an existing node needs.
        foreach (var node in deployment.Nodes.Where(node => node.Endpoint().Port is null))
        {
            SetPort(node, _ports.ReserveAny());
        }
    }

    public Task<KeptData?> FindKeptDataAsync(RedisDeploymentResource deployment, CancellationToken cancellationToken)
    {
        var canRead = Directory.Exists(_dataDirectory) && !OperatingSystem.IsWindows();
        return Task.FromResult(canRead ? new KeptData(["sh"], _dataDirectory) : null);
    }

    public async Task<NodeLayout> PrepareAsync(RedisDeploymentResource deployment, CancellationToken cancellationToken)
    {
        var layout = await deployment.LayOutAsync(
            (name, _) => new RedisAddress("127.0.0.1", deployment.Nodes.First(n => n.NodeName == name).HostPort()),
            BusPortOf,
            cancellationToken);
        layout.WriteConfiguration(_dataDirectory);
        return layout;
    }

    public Task OnNodeStartedAsync(RedisNode node, string instance, CancellationToken cancellationToken)
        => Task.CompletedTask;

    public Task KillAsync(string instance, CancellationToken cancellationToken)
        => SignalAsync(instance, UnixSignal.Kill);

    public Task FreezeAsync(string instance, CancellationToken cancellationToken)
        => SignalAsync(instance, UnixSignal.Stop);

    public Task UnfreezeAsync(string instance, CancellationToken cancellationToken)
        => SignalAsync(instance, UnixSignal.Continue);

    public Task<string> FilesAsync(
        string instance,
        string directory,
        string copyTo,
        CancellationToken cancellationToken)
        => Task.FromResult(directory);

    public async Task CleanUpAsync(RedisDeploymentResource deployment)
    {
        await _ports.ReleaseAsync();
        if (deployment.KeepsData)
        {
            return;
        }

        try
        {
            Directory.Delete(_dataDirectory, recursive: true);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // No node has started, or one is still writing a file. The remaining files can stay, because the directory is temporary.
        }
    }

    private int BusPortOf(string nodeName)
        => ReserveEarlierPort(Path.Combine(_dataDirectory, nodeName, "redis.conf"), "cluster-port") ?? _ports.ReserveAny();

    private int? ReserveEarlierPort(string path, string directive)
    {
        if (EarlierPort(path, directive) is not { } port)
        {
            return null;
        }

        if (!_ports.TryReserve(port))
        {
            throw new InvalidOperationException(
                $"The node configured in {path} needs port {port}, but another program is using it. "
                + $"Stop that program, or delete {_dataDirectory} with all its data.");
        }

        return port;
    }

    /// <summary>Returns a port from the configuration file of an earlier run; null if there is no file or the port is disabled.</summary>
    private static int? EarlierPort(string path, string directive)
    {
        if (!File.Exists(path))
        {
            return null;
        }

        foreach (var line in File.ReadLines(path))
        {
            if (line.Split(' ') is [var name, var port] && name == directive)
            {
                return port == "0" ? null : int.Parse(port, CultureInfo.InvariantCulture);
            }
        }

        return null;
    }

    private static void SetPort(IRedisNodeResource node, int? port)
    {
        node.Endpoint().Port = port;
        node.Endpoint().TargetPort = port;
    }

    private static Task SignalAsync(string instance, int signal)
    {
        if (!UnixSignal.Send(int.Parse(instance, CultureInfo.InvariantCulture), signal))
        {
            throw new InvalidOperationException($"Process {instance} is not running.");
        }

        return Task.CompletedTask;
    }
}
