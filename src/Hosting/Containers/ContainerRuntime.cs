using System.Diagnostics;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Hosting.Containers;

/// <summary>
/// Runs nodes as containers. Nodes that connect to each other have fixed addresses in a separate network. Clients on this machine map these
/// addresses to published ports. Lock nodes need no fixed addresses.
/// </summary>
internal sealed class ContainerRuntime(IConfiguration configuration) : INodeRuntime
{
    private const int ServerPort = 6379;
    private const int SentinelPort = 26379;
    private const int BusPort = 16379;
    private const string DataDirectory = "/data";
    private const string ConfigurationDirectory = "aspireredis";

    // The container gets its fixed address only after it has started, so the script waits for the address. The script copies the
    // configuration file to the volume, where Redis can rewrite it. If the volume has a file from an earlier run, only the users,
    // passwords and certificates are replaced, as in NodeLayout.WriteConfiguration.
    private const string StartScript =
        $$"""
        if [ -n "$1" ]; then
          echo "Waiting for the address $1"
          until grep -qwF -e "$1" /proc/net/fib_trie; do sleep 0.1; done
        fi
        umask 077
        if [ -f /data/redis.conf ]; then
          logins='{{NodeLayout.RegionLoginLines}}'
          if grep -q '^requirepass ' /aspireredis/redis.conf; then logins='{{NodeLayout.LoginLines}}'; fi
          { grep -Ev "$logins" /data/redis.conf; grep -E "$logins" /aspireredis/redis.conf; } >/data/redis.conf.new
          mv /data/redis.conf.new /data/redis.conf
        else
          cp /aspireredis/redis.conf /data/redis.conf
        fi
        shift
        exec redis-server /data/redis.conf "$@"
        """;

    private static readonly TimeSpan s_cleanUpTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_cleanUpInterval = TimeSpan.FromMilliseconds(250);

    private readonly string _runId = Guid.NewGuid().ToString("N")[..8];
    private readonly Dictionary<string, string> _connected = [];
    private readonly ReservedPorts _ports = new();
    private ContainerEngine? _engine;
    private RedisContainerNetwork? _network;

    public string InstanceProperty => "container.id";

    public bool HasOwnAddresses => true;

    public string ThisMachine => _network?.Gateway
        ?? throw new InvalidOperationException("The container network does not exist until the application starts.");

    public string CertificateDirectory => Path.Combine(Path.GetTempPath(), $"aspireredis-tls-{_runId}");

    public string? CertificateDirectoryOnNodes => $"/{ConfigurationDirectory}";

    public IResourceBuilder<IRedisNodeResource> AddNode(
        IDistributedApplicationBuilder builder,
        RedisDeploymentResource deployment,
        string nodeName,
        RedisRole role)
    {
        var port = _ports.ReserveAny();
        var node = new RedisNodeContainer(deployment.CreateResourceName(nodeName), nodeName, role, deployment);
        return builder
            .AddResource(node)
            .WithImage(RedisImageTags.Image, RedisImageTags.Tag)
            .WithImageRegistry(RedisImageTags.Registry)
            // Without Aspire's proxy, the port stays the same after a restart. The endpoint map depends on this.
            .WithEndpoint(
                port: port,
                // The configuration of a lock node contains its published port.
                targetPort: deployment.NodesReachEachOther ? PortOf(role) : port,
                scheme: "redis",
                name: NodeAnnotations.EndpointName,
                isProxied: false)
            // A restart creates a new container, but the volume keeps the data and the current role.
            .WithVolume(VolumeOfRun(deployment, nodeName), DataDirectory)
            .WithEntrypoint("/bin/sh")
            .WithArgs(context => AddArgumentsAsync(node, context))
            .WithContainerFiles("/", (_, token) => CreateFilesAsync(node, token));
    }

    public void TakeOverData(IDistributedApplicationBuilder builder, RedisDeploymentResource deployment)
    {
        foreach (var node in deployment.Nodes.OfType<RedisNodeContainer>())
        {
            var container = builder.CreateResourceBuilder(node);
            node.Annotations.Remove(DataMountOf(node));
            container.WithVolume(VolumeNameGenerator.Generate(container, "data"), DataDirectory);
        }
    }

    public async Task<KeptData?> FindKeptDataAsync(
        RedisDeploymentResource deployment,
        CancellationToken cancellationToken)
    {
        var volumes = deployment.Nodes.ToDictionary(node => node.NodeName, node => DataMountOf(node).Source!);
        var existing = await Engine.ListAsync(cancellationToken, "volume", "ls", "--quiet");
        if (!volumes.Values.Intersect(existing).Any() || !deployment.Nodes[0].TryGetContainerImageName(out var image))
        {
            return null;
        }

        var mounts = volumes.Select(volume => $"--volume={volume.Value}:/kept/{volume.Key}");
        string[] shell = [Engine.Client, "run", "--rm", "--network=none", "--entrypoint=sh", .. mounts, image];
        return new KeptData(shell, "/kept");
    }

    public async Task<NodeLayout> PrepareAsync(RedisDeploymentResource deployment, CancellationToken cancellationToken)
    {
        _engine = ContainerEngine.Find(configuration)
            ?? throw new InvalidOperationException(
                $"{deployment.Name} runs in containers, but no container engine is running. "
                + "Start Docker or Podman, or set Redis:Mode to executable.");
        await OrphanedContainerCleanup.RemoveAsync(_engine, cancellationToken);
        if (deployment.NodesReachEachOther)
        {
            var suffix = deployment.KeepsData ? configuration["AppHost:Sha256"]![..10].ToLowerInvariant() : _runId;
            _network = await RedisContainerNetwork.CreateAsync(
                _engine,
                $"aspireredis-{deployment.Name}-{suffix}",
                deployment.KeepsData,
                cancellationToken);
        }

        return await deployment.LayOutAsync(AddressOf, _ => BusPort, cancellationToken);

        RedisAddress AddressOf(string nodeName, RedisRole role)
        {
            var (index, node) = deployment.Nodes.Index().First(n => n.Item.NodeName == nodeName);
            return _network is null
                ? new RedisAddress("127.0.0.1", node.HostPort())
                : new RedisAddress(_network.AddressOf(index), PortOf(role));
        }
    }

    public async Task OnNodeStartedAsync(RedisNode node, string instance, CancellationToken cancellationToken)
    {
        if (_network is not null && _connected.GetValueOrDefault(node.Name) != instance)
        {
            await _network.ConnectAsync(instance, node, cancellationToken);
            _connected[node.Name] = instance;
        }
    }

    public Task KillAsync(string instance, CancellationToken cancellationToken)
        => Engine.RunAsync(cancellationToken, "kill", "--signal", "KILL", instance);

    public Task FreezeAsync(string instance, CancellationToken cancellationToken)
        => Engine.RunAsync(cancellationToken, "pause", instance);

    public Task UnfreezeAsync(string instance, CancellationToken cancellationToken)
        => Engine.RunAsync(cancellationToken, "unpause", instance);

    public async Task<string> FilesAsync(
        string instance,
        string directory,
        string copyTo,
        CancellationToken cancellationToken)
    {
        await Engine.RunAsync(cancellationToken, "cp", $"{instance}:{directory}/.", copyTo);
        return copyTo;
    }

    public async Task CleanUpAsync(RedisDeploymentResource deployment)
    {
        if (_engine is not null && !deployment.KeepsData)
        {
            await RemoveRunWithRetriesAsync(deployment);
        }

        await _ports.ReleaseAsync();
    }

    private async Task RemoveRunWithRetriesAsync(RedisDeploymentResource deployment)
    {
        // Aspire removes the containers at the same time. Until Aspire has finished, the engine may reject these commands.
        var clock = Stopwatch.StartNew();
        while (true)
        {
            try
            {
                await RemoveRunAsync([.. deployment.Nodes.Select(n => VolumeOfRun(deployment, n.NodeName))]);
                return;
            }
            catch (InvalidOperationException)
            {
                if (clock.Elapsed > s_cleanUpTimeout)
                {
                    // The next run removes the remaining resources.
                    return;
                }
            }

            await Task.Delay(s_cleanUpInterval);
        }
    }

    private static async Task AddArgumentsAsync(RedisNodeContainer resource, CommandLineArgsCallbackContext context)
    {
        var deployment = resource.Deployment;
        await deployment.WaitForLayoutAsync(context.CancellationToken);
        var node = deployment.NodeOf(resource);

        var fixedAddress = deployment.NodesReachEachOther ? node.Host : "";
        List<string> arguments = ["-c", StartScript, node.Name, fixedAddress];
        if (node.Role == RedisRole.Sentinel)
        {
            arguments.Add("--sentinel");
        }

        arguments.AddRange(await ReturningServer.ArgumentsAsync(deployment, node, context.CancellationToken));
        foreach (var argument in arguments)
        {
            context.Args.Add(argument);
        }
    }

    private static async Task<IEnumerable<ContainerFileSystemItem>> CreateFilesAsync(
        RedisNodeContainer resource,
        CancellationToken token)
    {
        var layout = await resource.Deployment.WaitForLayoutAsync(token);
        var node = resource.Deployment.NodeOf(resource);
        List<ContainerFile> files = [PrivateFile("redis.conf", layout.ConfigurationText(node, DataDirectory))];
        if (layout.Tls is { } tls)
        {
            files.Add(PrivateFile("redis.crt", await File.ReadAllTextAsync(tls.CertificateFile, token)));
            files.Add(PrivateFile("redis.key", await File.ReadAllTextAsync(tls.KeyFile, token)));
            files.Add(PrivateFile("ca.crt", await File.ReadAllTextAsync(tls.CaFile, token)));
        }

        return [new ContainerDirectory { Name = ConfigurationDirectory, Entries = files }];
    }

    private static ContainerMountAnnotation DataMountOf(IResource node)
        => node.Annotations.OfType<ContainerMountAnnotation>().Single(mount => mount.Target == DataDirectory);

    private async Task RemoveRunAsync(string[] volumes)
    {
        var filters = volumes.SelectMany(volume => new[] { "--filter", $"volume={volume}" });
        var containers = await Engine.ListAsync(CancellationToken.None, ["ps", "--all", "--quiet", .. filters]);
        if (containers.Length > 0)
        {
            await Engine.RunAsync(CancellationToken.None, ["rm", "--force", .. containers]);
        }

        await Engine.RunAsync(CancellationToken.None, ["volume", "rm", "--force", .. volumes]);
        if (_network is not null)
        {
            await _network.RemoveAsync(CancellationToken.None);
        }
    }

    /// <summary>Returns a file that only its owner can read, because it can contain a password or a private key.</summary>
    private static ContainerFile PrivateFile(string name, string text) => new()
    {
        Name = name,
        Contents = text,
        Mode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
    };

    private string VolumeOfRun(RedisDeploymentResource deployment, string nodeName)
        => $"{OrphanedContainerCleanup.VolumePrefix}{_runId}-{deployment.Name}-{nodeName}";

    private ContainerEngine Engine => _engine
        ?? throw new InvalidOperationException("The container engine is unknown until the application starts.");

    /// <summary>Returns the port of a node in the deployment's network.</summary>
    private static int PortOf(RedisRole role) => role == RedisRole.Sentinel ? SentinelPort : ServerPort;
}
