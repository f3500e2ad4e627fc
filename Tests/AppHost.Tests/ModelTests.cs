using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Redis;
using Aspire.Hosting.Testing;
using AspireRedis.Contracts;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Containers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests the AppHost's resources without starting them.</summary>
public sealed class ModelTests
{
    private static readonly string[] s_nodes =
        ["redis-1", "redis-2", "redis-3", "redis-sentinel-1", "redis-sentinel-2", "redis-sentinel-3"];

    [Theory]
    [InlineData("executable")]
    [InlineData("container")]
    public async Task Container_mode_and_process_mode_create_the_same_Redis_deployment(string mode)
    {
        await using var app = await BuildAsync($"--Redis:Mode={Require(mode)}");

        var redis = Assert.Single(app.Resources.OfType<RedisSentinelResource>());
        Assert.Equal("redis", redis.Name);
        Assert.Equal(s_nodes, redis.Nodes.Select(n => n.Name));
        Assert.All(redis.Nodes, node =>
        {
            Assert.Contains(node, app.Resources);
            Assert.Equal(mode == "container", node is RedisNodeContainer);
            Assert.Same(redis, node.Deployment);
            Assert.NotEmpty(node.Annotations.OfType<HealthCheckAnnotation>());
            Assert.Contains(node.Annotations.OfType<ResourceRelationshipAnnotation>(), r => r.Type == "Parent" && r.Resource == redis);
        });
        Assert.Equal(
            string.Join(',',
            Enumerable.Range(1, 3).Select(n => $"{{redis-sentinel-{n}.bindings.tcp.host}}:{{redis-sentinel-{n}.bindings.tcp.port}}"))
            + ",serviceName=shop,password={redis-password.value}",
            redis.ConnectionStringExpression.ValueExpression);
        // Clients outside the containers need an endpoint map for the addresses that the Sentinels report.
        Assert.Equal(mode == "container", ((IResourceWithConnectionString)redis).GetConnectionProperties()
            .Any(p => p.Key == "EndpointMap"));
        // The AppHost must not set the durability level, so that the services' default applies in both modes.
        Assert.DoesNotContain("Orders__Durability", (await SettingsAsync(app, "orders-api")).Keys);
    }

    [Theory]
    [InlineData("executable")]
    [InlineData("container")]
    public async Task Services_wait_for_their_dependencies_and_have_HTTP_health_checks(string mode)
    {
        await using var app = await BuildAsync($"--Redis:Mode={Require(mode)}");
        foreach (var (name, needs) in new[]
        {
            ("inventory-api", new[] { "redis" }),
            ("orders-api", ["redis", "inventory-api"]),
            ("notifications-worker", ["redis"]),
        })
        {
            var service = app.Resources.Single(r => r.Name == name);
            var waits = service.Annotations.OfType<WaitAnnotation>().Select(w => w.Resource.Name);
            // Aspire adds a resource that builds the services. Its name starts with two underscores.
            Assert.Equal(needs.Order(), waits.Where(name => !name.StartsWith("__", StringComparison.Ordinal)).Order());
            Assert.Contains(service.Annotations.OfType<HealthCheckAnnotation>(), _ => true);
        }
    }

    [Fact]
    public async Task Single_topology_runs_one_Redis_container_with_RedisInsight_and_no_replicas()
    {
        await using var app = await BuildAsync("--Redis:Topology=single");

        var redis = Assert.Single(app.Resources.OfType<RedisResource>());
        Assert.Equal("redis", redis.Name);
        Assert.Single(app.Resources.OfType<RedisInsightResource>());
        Assert.Empty(app.Resources.OfType<RedisSentinelResource>());
        Assert.Empty(app.Resources.OfType<IRedisNodeResource>());
        foreach (var service in ShopService.All.Select(service => service.Name))
        {
            Assert.Equal("", (await SettingsAsync(app, service))["Redis__Durability"]);
            Assert.Contains(app.Resources.Single(r => r.Name == service).Annotations.OfType<WaitAnnotation>(), w => w.Resource == redis);
        }
    }

    [Theory]
    [InlineData("sentinel")]
    [InlineData("cluster")]
    public async Task Each_service_gets_its_own_Redis_user_and_no_other_password(string topology)
    {
        await using var app = await BuildAsync($"--Redis:Mode={RedisMode.ForModel}", $"--Redis:Topology={topology}");
        foreach (var (service, user) in new[]
        {
            ("inventory-api", "inventory"), ("orders-api", "orders"), ("notifications-worker", "notifications"),
        })
        {
            var reference = (ConnectionStringReference)(await SettingsAsync(app, service))["ConnectionStrings__redis"];
            Assert.EndsWith($",user={user},password={{redis-password.{user}}}", reference.Resource.ConnectionStringExpression.ValueExpression,
                StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Service_of_the_single_topology_does_not_get_the_password_of_the_administrator()
    {
        await using var app = await BuildAsync("--Redis:Topology=single");

        var reference = (ConnectionStringReference)(await SettingsAsync(app, "orders-api"))["ConnectionStrings__redis"];

        var passwords = reference.Resource.ConnectionStringExpression.ValueExpression.Split(",password=").Skip(1);
        Assert.Equal(["{redis-orders-password.value}"], passwords);
    }

    [Fact]
    public async Task Settings_for_orders_on_the_command_line_reach_the_service()
    {
        await using var app = await BuildAsync($"--Redis:Mode={RedisMode.ForModel}", "--Orders:PaymentDelay=00:00:20");

        Assert.Equal("00:00:20", (await SettingsAsync(app, "orders-api"))["Orders__PaymentDelay"]);
    }

    [Fact]
    public async Task Worker_accepts_only_the_metrics_key()
    {
        await using var app = await BuildAsync($"--Redis:Mode={RedisMode.ForModel}");

        var names = (await SettingsAsync(app, "notifications-worker")).Keys;

        Assert.Equal(["Authentication__MetricsKeyHashes"], names.Where(name => name.StartsWith("Authentication", StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData("orders-api", "orders-pseudonym-secret")]
    [InlineData("notifications-worker", "notifications-pseudonym-secret")]
    public async Task Service_has_its_own_pseudonym_secret_in_both_regions(string service, string parameter)
    {
        await using var app = await BuildAsync($"--Redis:Mode={RedisMode.ForModel}", "--Redis:Regions=true");

        var secret = app.Resources.OfType<ParameterResource>().Single(resource => resource.Name == parameter);

        // The settings of a service in a region are available only after the application has started.
        var services = app.Resources.Where(
            resource => resource.Annotations.OfType<ResourceRelationshipAnnotation>().Any(link => link.Resource == secret));
        Assert.Equal([service, $"{service}-eu"], services.Select(resource => resource.Name));
    }

    [Fact]
    public void Each_topology_generates_a_password()
    {
        var builder = OwnModel.Create(RedisMode.ForModel);
        RedisDeploymentResource[] deployments =
        [
            builder.AddRedisServer("server").Resource,
            builder.AddRedisSentinel("sentinel").Resource,
            builder.AddRedisCluster("cluster").Resource,
            builder.AddRedlockNodes("locks").Resource,
        ];

        Assert.All(deployments, redis => Assert.EndsWith(
            $",password={{{redis.Name}-password.value}}", redis.ConnectionStringExpression.ValueExpression, StringComparison.Ordinal));
    }

    [Fact]
    public void Adding_a_Redis_user_requires_a_new_name_and_ACL_rules()
    {
        var builder = OwnModel.Create(RedisMode.ForModel);
        var redis = builder.AddRedisSentinel("data");
        redis.WithUser("api", "+get");
        Assert.Throws<ArgumentException>(() => redis.WithUser("api", "+set"));
        Assert.Throws<ArgumentException>(() => redis.WithUser("default", "+get"));
        Assert.Throws<ArgumentException>(() => redis.WithUser("other", "+get >password"));
        Assert.Throws<ArgumentException>(() => redis.AsUser("other"));
        Assert.Equal("+get", Assert.Single(redis.Resource.Users).Rules);
    }

    [Theory]
    [InlineData("Redis:Topology is 'ring'; it must be sentinel, single or cluster", "--Redis:Topology=ring")]
    [InlineData("Redis:AppendFsync is 'everysec'", "--Redis:AppendFsync=everysec")]
    [InlineData("Redis:AppendFsync 'no' needs replicas", "--Redis:AppendFsync=no", "--Redis:Topology=single")]
    [InlineData("regions require 'appendfsync always'", "--Redis:AppendFsync=no", "--Redis:Regions=true")]
    [InlineData("Redis:Regions requires Redis:Topology 'sentinel', but it is 'cluster'", "--Redis:Topology=cluster", "--Redis:Regions=true")]
    [InlineData("Orders:Partitions is '0'; it must be a number from 1 to 128", "--Orders:Partitions=0")]
    [InlineData("Redis:Mode must be auto or container", "--Redis:Topology=single", "--Redis:Mode=executable")]
    public async Task Unknown_or_unsupported_topology_is_rejected_with_its_name_in_the_error(string message,
        params string[] settings)
    {
        var error = await Assert.ThrowsAnyAsync<Exception>(() => BuildAsync(["--Redis:Mode=container", .. settings]));
        Assert.Contains(message, error.ToString(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("1")]
    [InlineData("4", "--Orders:Partitions=4")]
    [InlineData("8", "--Redis:Topology=cluster")]
    [InlineData("16", "--Redis:Topology=cluster", "--Orders:Partitions=16")]
    public async Task All_services_get_the_same_partition_count(string number, params string[] settings)
    {
        await using var app = await BuildAsync([$"--Redis:Mode={RedisMode.ForModel}", .. settings]);
        foreach (var service in (string[])["orders-api", "inventory-api", "notifications-worker"])
        {
            Assert.Equal(number, (await SettingsAsync(app, service))["Orders__Partitions"]);
        }
    }

    [Fact]
    public async Task Unknown_hosting_mode_is_rejected_with_its_name_in_the_error()
    {
        var error = await Assert.ThrowsAnyAsync<Exception>(() => BuildAsync("--Redis:Mode=cluster"));
        Assert.Contains("Redis:Mode is 'cluster'", error.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task One_setting_selects_appendfsync_no_for_Sentinel_and_for_a_cluster()
    {
        await using var withSentinels = await BuildAsync($"--Redis:Mode={RedisMode.ForModel}", "--Redis:AppendFsync=no");
        await using var withCluster = await BuildAsync($"--Redis:Mode={RedisMode.ForModel}", "--Redis:AppendFsync=no", "--Redis:Topology=cluster");

        var sentinel = withSentinels.Resources.OfType<RedisSentinelResource>().Single();
        var cluster = withCluster.Resources.OfType<RedisClusterResource>().Single();
        Assert.Equal(RedisPersistence.AofNoFsync, sentinel.Options.Persistence);
        Assert.Equal(RedisPersistence.AofNoFsync, cluster.Options.Persistence);
        Assert.Throws<ArgumentException>("Persistence", () => withCluster.CreateResourceBuilder(cluster).WithReplicas(0));
    }

    [Fact]
    public async Task Dashboard_asks_for_confirmation_before_killing_a_server()
    {
        await using var app = await BuildAsync($"--Redis:Mode={RedisMode.ForModel}");
        var commands = app.Resources.SelectMany(r => r.Annotations.OfType<ResourceCommandAnnotation>()
            .Select(c => (Resource: r.Name, Command: c)))
            .Where(c => c.Command.Name is "crash" or "crash-primary").ToArray();
        Assert.Equal(["redis", .. s_nodes], commands.Select(c => c.Resource));
        Assert.All(commands, c => Assert.StartsWith("Kill ", c.Command.ConfirmationMessage, StringComparison.Ordinal));
    }

    [Fact]
    public void Node_count_and_startup_order_match_the_options()
    {
        var builder = OwnModel.Create(RedisMode.ForModel);
        var redis = builder.AddRedisSentinel("data").WithReplicas(1).WithSentinels(5).Resource;

        Assert.Equal(
            ["data-1", "data-2", "data-sentinel-1", "data-sentinel-2", "data-sentinel-3", "data-sentinel-4", "data-sentinel-5"],
            redis.Nodes.Select(n => n.Name));
        Assert.Equal(redis.Nodes, builder.Resources.OfType<IRedisNodeResource>());
        Assert.Equal([], Waits(redis.Nodes[0]));
        Assert.Equal(["data-1"], Waits(redis.Nodes[1]));
        Assert.All(redis.Nodes.Skip(2), sentinel => Assert.Equal(["data-1", "data-2"], Waits(sentinel)));
        Assert.Equal(3, redis.Options.Quorum);

        Assert.Equal(TimeSpan.FromSeconds(20), builder.CreateResourceBuilder(redis)
            .WithTopology(o => o with { DownAfter = TimeSpan.FromSeconds(20) })
            .Resource.Options.EffectiveFailoverTimeout);
    }

    [Theory]
    [InlineData("executable")]
    [InlineData("container")]
    public void Redlock_nodes_are_independent_servers_listed_in_one_connection_string(string mode)
    {
        var builder = OwnModel.Create(Require(mode));
        var locks = builder.AddRedlockNodes("locks", 5).WithPassword(builder.AddParameter("lock-password", "s3cret", secret: true))
            .Resource;

        Assert.Equal(["locks-1", "locks-2", "locks-3", "locks-4", "locks-5"], locks.Nodes.Select(n => n.Name));
        Assert.All(locks.Nodes, node => Assert.Empty(Waits(node)));
        Assert.Equal(
            string.Join(',', locks.Nodes.Select(n => $"{{{n.Name}.bindings.tcp.host}}:{{{n.Name}.bindings.tcp.port}}"))
            + ",password={lock-password.value}",
            locks.ConnectionStringExpression.ValueExpression);
        Assert.Equal(RedisPersistence.AofAlways, locks.Options.Persistence);
        Assert.Throws<ArgumentOutOfRangeException>(() => builder.AddRedlockNodes("even", 4));
    }

    [Fact]
    public void Each_persistent_Redis_container_gets_its_own_data_volume()
    {
        var builder = OwnModel.Create("container");
        var redis = builder.AddRedisSentinel("data").WithDataVolume().WithReplicas(3).Resource;

        var volumes = redis.Nodes.Select(n => Assert.Single(n.Annotations.OfType<ContainerMountAnnotation>())).ToArray();
        Assert.All(volumes, v => Assert.Equal((ContainerMountType.Volume, "/data"), (v.Type, v.Target)));
        Assert.Equal(7, volumes.Select(v => v.Source).Distinct().Count());
        Assert.Equal([0, 0, 0, 0, 4, 4, 4], redis.Nodes.Select(node => Waits(node).Count()));
    }

    [Fact]
    public void Persistent_Redis_processes_reuse_their_ports_in_the_next_run()
    {
        using var directory = new TemporaryDirectory();
        var earlierPorts = new Queue<int>(PortsOfAnEarlierRun(6));
        var earlier = new RedisTopology(new RedisTopologyOptions(), (_, _) => new("127.0.0.1", earlierPorts.Dequeue()));
        var kept = Path.Combine(directory.Path, ".redis", "data");
        earlier.WriteConfiguration(kept);
        var builder = OwnModel.Create(RedisMode.Executable);
        builder.Configuration["Aspire:Store:Path"] = directory.Path;
        var redis = builder.AddRedisSentinel("data").WithDataVolume().Resource;

        Assert.Equal(
            earlier.Nodes.Select(n => (int?)n.Port),
            redis.Nodes.Select(n => n.Annotations.OfType<EndpointAnnotation>().Single().Port));
        Assert.All(redis.Nodes, node => Assert.Equal(Path.Combine(kept, node.NodeName),
            ((ExecutableResource)node).WorkingDirectory));
    }

    [Fact]
    public async Task Published_manifest_has_each_service_with_its_own_connection_string()
    {
        using var directory = new TemporaryDirectory();
        await using var app = await BuildAsync("--operation", "publish", "--publisher", "manifest", "--output-path", directory.Path);

        Assert.Empty(app.Resources.OfType<IRedisNodeResource>());

        await using var built = await app.BuildAsync();
        await built.RunAsync();
        using var manifest = JsonDocument.Parse(await File.ReadAllTextAsync(Directory.EnumerateFiles(directory.Path, "*.json").Single()));
        var resources = manifest.RootElement.GetProperty("resources");
        Assert.Equal(["inventory-api", "metrics-key-hash", "notifications-pseudonym-secret", "notifications-worker", "operator-key-hash",
            "orders-api", "orders-pseudonym-secret", "redis-inventory", "redis-notifications", "redis-orders", "service-key"],
            resources.EnumerateObject().Select(p => p.Name).Order());
        foreach (var (service, user) in new[]
        {
            ("inventory-api", "inventory"), ("orders-api", "orders"), ("notifications-worker", "notifications"),
        })
        {
            Assert.Equal($"{{redis-{user}.connectionString}}",
                resources.GetProperty(service).GetProperty("env").GetProperty("ConnectionStrings__redis").GetString());
            Assert.Equal("parameter.v0", resources.GetProperty($"redis-{user}").GetProperty("type").GetString());
        }
    }

    /// <summary>Returns free ports without reserving them in this process, as if a previous run had selected them.</summary>
    private static int[] PortsOfAnEarlierRun(int count)
    {
        var listeners = Enumerable.Range(0, count).Select(_ => new TcpListener(IPAddress.Loopback, 0)).ToArray();
        foreach (var listener in listeners)
        {
            listener.Start();
        }
        int[] ports = [.. listeners.Select(l => ((IPEndPoint)l.LocalEndpoint).Port)];
        foreach (var listener in listeners)
        {
            listener.Dispose();
        }
        return ports;
    }

    [Theory]
    [InlineData("Running", ResourceCommandState.Enabled)]
    // After some time, the orchestrator reports that a suspended container is paused.
    [InlineData("Paused", ResourceCommandState.Enabled)]
    [InlineData("Exited", ResourceCommandState.Disabled)]
    public async Task Unfreeze_command_is_enabled_in_every_state_of_an_existing_node(
        string state, ResourceCommandState expected)
    {
        await using var app = await BuildAsync("--Redis:Mode=container");
        var node = Assert.Single(app.Resources.OfType<RedisSentinelResource>()).Nodes[0];
        var unfreeze = Assert.Single(node.Annotations.OfType<ResourceCommandAnnotation>(), c => c.Name == "unfreeze");

        var snapshot = new CustomResourceSnapshot
        {
            ResourceType = "Container",
            State = state,
            Properties = [new ResourcePropertySnapshot("redis.frozen", true)],
        };
        using var services = new ServiceCollection().BuildServiceProvider();

        Assert.Equal(expected, unfreeze.UpdateState(new UpdateCommandStateContext { ResourceSnapshot = snapshot, Services = services }));
    }

    private static string Require(string mode) => mode == "executable" ? RedisMode.Executable : mode;

    private static IEnumerable<string> Waits(IResource resource)
        => resource.Annotations.OfType<WaitAnnotation>().Select(w => w.Resource.Name);

    private static async Task<IDistributedApplicationTestingBuilder> BuildAsync(params string[] args)
        => await DistributedApplicationTestingBuilder.CreateAsync<Projects.AppHost>(args);

    private static async Task<IReadOnlyDictionary<string, object>> SettingsAsync(IDistributedApplicationTestingBuilder app, string resource)
    {
        var service = (IResourceWithEnvironment)app.Resources.Single(r => r.Name == resource);
        var context = new EnvironmentCallbackContext(app.ExecutionContext, service);
        foreach (var callback in service.Annotations.OfType<EnvironmentCallbackAnnotation>())
        {
            await callback.Callback(context);
        }
        return context.EnvironmentVariables;
    }
}
