using AspireRedis.Harness;
using AspireRedis.Hosting.Executables;
using AspireRedis.LocalServers;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Connection.Cluster;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterDeploymentTests(ClusterFixture redis)
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    [Fact]
    public async Task Client_with_one_seed_address_routes_every_key_to_its_shard()
    {
        // The address of a single node is enough, even if the node is a replica.
        var options = RedisConnectionString.Parse(redis.ConnectionString);
        options.EndPoints.Clear();
        options.EndPoints.Add(redis.Cluster.Topology.Nodes[^1].Address.ToString());
        await using var deployment = await RedisDeployment.ConnectAsync(options);
        for (var n = 0; n < 50; n++)
        {
            var key = $"every:{n}";
            Assert.Equal(1, (int)await deployment.EvaluateAsync(s_count, [key], []));
            Assert.Equal("1", (string?)await deployment.RunAsync(key, d => d.StringGetAsync(key), repeatable: true));
            Assert.Equal("1", (string?)await deployment.PrimaryOf(key).Database.StringGetAsync(key));
        }
        var shards = await new DeploymentInspector(deployment).DescribeShardsAsync();
        // Does not compare exact ranges, because other tests move some slots.
        Assert.All(shards, s => Assert.Matches("[0-9]+-[0-9]+", s.Slots));
        Assert.All(shards, s => Assert.True(Assert.Single(s.Status!.Replicas).IsInSync));
        Assert.Equal(redis.Cluster.Topology.Primaries.Select(p => p.Address.ToString()).Order(StringComparer.Ordinal),
            shards.Select(s => s.Status!.Primary).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Keys_of_several_slots_are_rejected_before_anything_is_sent()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        foreach (var durability in new[] { Durability.Memory, Durability.Replica })
        {
            var refused = await Assert.ThrowsAsync<ArgumentException>(
                () => writer.EvaluateAsync(s_count, ["a:1", "a:2"], [], durability, default));
            Assert.Contains("hash tag", refused.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Writes_are_acknowledged_by_the_replicas_of_their_own_shard()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        foreach (var tag in Tags.OfAll(redis.Cluster))
        {
            await writer.EvaluateAsync(s_count, [$"durable:{tag}"], [], Durability.Replica, default);
            await writer.EvaluateAsync(s_count, [$"durable:{tag}"], [], Durability.Memory, default);
            Assert.Equal(2, (int)await client.Deployment.PrimaryOf($"durable:{tag}").Database.StringGetAsync($"durable:{tag}"));

            // The cluster has three replicas, but each shard has only one.
            var primary = client.Deployment.PrimaryOf($"durable:{tag}");
            var replica = Assert.Single(redis.Cluster.Topology.ReplicasOf(redis.Cluster.Topology.NodeAt(primary.EndPoint)!));
            Assert.Equal([replica.Address.EndPoint], primary.Source.EvidenceAbout(primary.EndPoint).Replicas);
        }
    }

    [Fact]
    public async Task Fsync_durability_is_accepted_only_if_the_servers_support_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var hasWaitAof = RedisServerBinary.Find().Version >= new Version(7, 2);
        foreach (var tag in Tags.OfAll(redis.Cluster))
        {
            var thrown = await Record.ExceptionAsync(() => writer.EvaluateAsync(s_count, [$"disk:{tag}"], [], Durability.Fsync, default));

            Assert.Equal(hasWaitAof ? null : typeof(DurabilityNotSupportedException), thrown?.GetType());
        }
    }

    [Fact]
    public async Task Rate_limit_is_shared_by_two_processes_on_every_shard()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var limit = new FixedWindowLimit
        {
            Policy = "cluster", PermitLimit = 5, Window = TimeSpan.FromMinutes(5), DecisionTimeout = TimeSpan.FromSeconds(5),
        };
        // Sends concurrent requests for partitions in several slots, because the library groups concurrent requests by slot.
        var decisions = await Task.WhenAll(Enumerable.Range(0, 240).Select(async n =>
        {
            using var lease = await (n % 2 == 0 ? one : other).Limiters.Create(limit, $"customer-{n / 2 % 12}").AcquireAsync();
            return (Partition: n / 2 % 12, lease.IsAcquired);
        }));
        Assert.All(decisions.GroupBy(d => d.Partition), g => Assert.Equal(5, g.Count(d => d.IsAcquired)));
    }

    [Fact]
    public async Task Host_on_a_cluster_registers_its_services_and_rejects_regions()
    {
        var builder = TestHost.CreateBuilder(redis.ConnectionString);
        builder.Services.AddRedisCoordinationCore();
        using (var host = builder.Build())
        {
            await host.StartAsync();
            await host.Services.GetRequiredService<RedisBackend>().Writer
                .EvaluateAsync(s_count, ["hosted"], [], Durability.Replica, default);
            await host.StopAsync();
        }

        var services = new ServiceCollection().AddLogging();
        services.AddSingleton<Region>();
        services.AddSingleton<IConfiguration>(
            new ConfigurationBuilder().AddInMemoryCollection([new("ConnectionStrings:redis", redis.ConnectionString)]).Build());
        services.AddRedisCoordinationCore();
        await using var provider = services.BuildServiceProvider();
        Assert.Contains("Regions are not supported",
            Assert.Throws<NotSupportedException>(provider.GetRequiredService<RedisDeployment>).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task User_with_the_documented_permissions_can_acquire_and_wait_for_leases()
    {
        // The fewest permissions with which leases work in a cluster.
        const string Rights = "on >secret resetkeys ~acl:* resetchannels &lease-wake:* -@all +hello +auth +ping +echo +select +client|id"
            + " +client|setname +subscribe +unsubscribe +publish +eval +evalsha +time +exists +get +mget +set +del +pttl +pexpire +zadd"
            + " +zrange +zrank +zrem +zscore +cluster|nodes +info +role +wait";
        foreach (var node in redis.Cluster.Topology.Nodes)
        {
            await redis.Cluster[node].ExecuteAsync(default, ["ACL", "SETUSER", "leases", .. Rights.Split(' ')]);
        }
        await using var one = await TestClient.ConnectAsync($"{redis.ConnectionString},user=leases,password=secret");
        await using var other = await TestClient.ConnectAsync($"{redis.ConnectionString},user=leases,password=secret");
        var options = new LeaseOptions { Ttl = TimeSpan.FromMinutes(2), WaitTimeout = TimeSpan.FromSeconds(30) };
        foreach (var tag in Tags.OfAll(redis.Cluster))
        {
            var held = await one.Leases.AcquireAsync($"acl:{tag}", options);
            var waiting = other.Leases.AcquireAsync($"acl:{tag}", options);
            Assert.False(waiting.IsCompleted);
            await held.DisposeAsync();
            await (await waiting).DisposeAsync();
        }
        Assert.Equal(3, (await new DeploymentInspector(one.Deployment).DescribeShardsAsync()).Count(s => s.Status is not null));
    }

    [Theory]
    [InlineData("127.0.0.1:1,serviceName=shop,topology=cluster")]
    [InlineData("127.0.0.1:1,topology=cluster,defaultDatabase=1")]
    [InlineData("127.0.0.1:1,topology=sentinel")]
    [InlineData("topology=cluster")]
    public async Task Invalid_cluster_connection_settings_are_rejected(string connectionString)
        => await Assert.ThrowsAsync<ArgumentException>(() => RedisDeployment.ConnectAsync(connectionString));

    [Fact]
    public async Task Commands_fail_immediately_with_a_reason_when_no_node_is_reachable()
    {
        await using var deployment = await RedisDeployment.ConnectAsync("127.0.0.1:1,topology=cluster,connectTimeout=100");
        var failed = await Assert.ThrowsAsync<RedisUnavailableException>(() => deployment.EvaluateAsync(s_count, ["x"], []));
        Assert.Contains("no node", failed.InnerException!.Message, StringComparison.Ordinal);
        Assert.Empty(deployment.Primaries);
    }

    [Fact]
    public async Task Error_explains_that_a_standalone_server_is_not_a_cluster()
    {
        await using var own = await OwnServers.StartAsync();
        using var loggers = new LogLines();
        await using var deployment = await RedisDeployment.ConnectAsync(
            $"{own.ConnectionString},topology=cluster,connectTimeout=500", loggers);
        await Eventually.HoldsAsync(async () =>
        {
            var failed = await Assert.ThrowsAsync<RedisUnavailableException>(() => deployment.EvaluateAsync(s_count, ["x"], []));
            Assert.Contains("cluster support disabled", failed.InnerException!.Message, StringComparison.Ordinal);
        }, "the reason is logged");
        // The error must be logged only once, although the client has retried several times.
        Assert.Single(loggers.Lines, l => l.Level == LogLevel.Error);
    }

    private sealed class Region : IWriteGuardProvider
    {
        IWriteGuard IWriteGuardProvider.Guard => throw new NotSupportedException();
    }
}
