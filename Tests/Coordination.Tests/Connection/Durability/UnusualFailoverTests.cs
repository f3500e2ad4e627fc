using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection;

/// <summary>Tests the failovers in which a primary and one of its replicas can still accept writes that would be lost.</summary>
public sealed class UnusualFailoverTests
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Former_primary_behind_one_address_acknowledges_no_durable_write()
    {
        await using var servers = await OwnServers.StartAsync(new() { Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        await using var running = client.CreateWriter(new());
        await Eventually.HoldsAsync(() => CountAsync(running), "both replicas acknowledge writes");

        await ReplicaOf(servers, 0).ExecuteAsync(default, "REPLICAOF", "NO", "ONE");

        await using var started = client.CreateWriter(new() { Replicas = 2 });
        await AssertOneOfTwoAsync(running);
        await AssertOneOfTwoAsync(started);
    }

    [Theory]
    [InlineData(1, 0)]
    [InlineData(2, 1)]
    public async Task Two_replicas_that_announce_one_address_count_as_two(int configured, int frozen)
    {
        await using var servers = await OwnServers.StartAsync(new() { Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var port = ReplicaOf(servers, 0).Node.Port;
        await ReplicaOf(servers, 1).ExecuteAsync(default, "CONFIG", "SET", "replica-announce-port", $"{port}");
        await ReplicaOf(servers, 1).ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "master");
        await Eventually.TrueAsync(
            async () => ReplicationInfo.Parse((await client.Shard.InfoAsync("replication", default)).Info).InSync is [var a, var b]
                && Equals(a.Node, b.Node),
            "the primary lists one address twice");
        await using var writer = client.CreateWriter(new() { Replicas = configured });
        await CountAsync(writer);

        ReplicaOf(servers, frozen).Freeze();

        await AssertOneOfTwoAsync(writer);
    }

    [Fact]
    public async Task Writes_behind_one_address_resume_after_the_replica_loss_timeout()
    {
        await using var servers = await OwnServers.StartAsync(new() { Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        await using var writer = client.CreateWriter(new() { Replicas = 2, ReplicaLossTimeout = TimeSpan.FromSeconds(3) });
        ReplicaOf(servers, 0).Kill();
        await AssertOneOfTwoAsync(writer);
        Assert.NotNull(client.Shard.FailedVerdict);

        await Eventually.TrueAsync(() => client.Shard.FailedVerdict is null, "the idle writer stops waiting for the replica");

        await Eventually.HoldsAsync(() => CountAsync(writer), "the other replica's acknowledgement is enough");
    }

    [Fact]
    public async Task Promoted_replica_behind_one_address_is_not_awaited_by_itself()
    {
        await using var servers = await OwnServers.StartAsync(new() { Sentinels = 0 });
        using var proxy = new FaultyProxy(servers.ConnectionString);
        await using var client = await TestClient.ConnectAsync(proxy.ConnectionString);
        await using var writer = client.CreateWriter(new() { Replicas = 2, ReplicaLossTimeout = TimeSpan.FromDays(1) });
        await Eventually.HoldsAsync(() => CountAsync(writer), "both replicas acknowledge writes");
        var promoted = ReplicaOf(servers, 0);

        await promoted.ExecuteAsync(default, "REPLICAOF", "NO", "ONE");
        await ReplicaOf(servers, 1).ExecuteAsync(default, "REPLICAOF", promoted.Node.Host, $"{promoted.Node.Port}");
        proxy.Redirect(servers.Redis.Topology.ConnectionStringOf(promoted.Node));
        servers.Server.Kill();

        await Eventually.HoldsAsync(() => CountAsync(writer), "the remaining replica's acknowledgement is enough", s_bound);
    }

    [Fact]
    public async Task Process_that_starts_on_the_minority_side_of_a_split_makes_no_durable_write()
    {
        await using var servers = await OwnServers.StartAsync(new());
        var sentinels = servers.Redis.Topology.Sentinels;

        // To the minority side, the nodes on the other side look frozen.
        RedisProcess[] otherSide = [ReplicaOf(servers, 0), servers.Redis[sentinels[1]], servers.Redis[sentinels[2]]];
        Array.ForEach(otherSide, process => process.Freeze());
        await servers.Server.ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "replica");
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        await using var writer = client.CreateWriter(new());
        await Eventually.TrueAsync(
            () => client.Shard.Follower!.RecentViews().Any(view => view.Replicas.Any(r => r.State == ReplicaState.Down)),
            "the remaining Sentinel reports the replica as down");
        await Eventually.HoldsAsync(() => AssertOneOfTwoAsync(writer), "the remaining replica acknowledges writes");

        for (var i = 0; i < 3; i++)
        {
            await AssertOneOfTwoAsync(writer);
        }

        otherSide[1].Thaw();
        await Eventually.HoldsAsync(() => CountAsync(writer), "a majority reports the replica as down", s_bound);
    }

    [Fact]
    public async Task Disconnected_replica_that_Sentinel_prefers_stops_writes_and_switchovers()
    {
        await using var servers = await OwnServers.StartAsync(new());
        using var host = await StartHostAsync(servers);
        var writer = host.Services.GetRequiredService<RedisBackend>().Writer;
        var preferred = ReplicaOf(servers, 0);
        await preferred.ExecuteAsync(default, "CONFIG", "SET", "replica-priority", "50", "masterauth", "wrong");
        await preferred.ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "master");

        // The Sentinels reconnect, and read the new priority at once.
        await preferred.ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "normal");
        await AssertDegradedAsync(host, "Warning server:priority (50)", $"{preferred.Node.Address}");
        for (var i = 0; i < 5; i++)
        {
            await AssertOneOfTwoAsync(writer);
        }

        await AssertDegradedAsync(host, "Warning server:durable-writes", $"{preferred.Node.Address}");
        var switchover = new PlannedSwitchover(
            ConfigurationOptions.Parse(servers.ConnectionString),
            NullLogger<PlannedSwitchover>.Instance);
        var refused = await Assert.ThrowsAsync<SwitchoverException>(() => switchover.RunAsync());
        Assert.Contains($"could promote {preferred.Node.Address}", refused.Message, StringComparison.Ordinal);

        await preferred.ExecuteAsync(default, "CONFIG", "SET", "replica-priority", "100");
        await Eventually.HoldsAsync(() => CountAsync(writer), "the other replica's acknowledgement is enough", s_bound);
        await host.StopAsync();
    }

    [Fact]
    public async Task Health_names_the_settings_that_can_lose_durable_writes()
    {
        await using var servers = await OwnServers.StartAsync(new() { Persistence = RedisPersistence.AofEverySecond });
        foreach (var sentinel in servers.Redis.Topology.Sentinels)
        {
            await servers.Redis[sentinel].ExecuteAsync(default, "SENTINEL", "SET", servers.Redis.Topology.Options.ServiceName, "quorum", "1");
        }

        using var host = await StartHostAsync(servers);

        await AssertDegradedAsync(host, "Warning server:no-fsync", "everysec");
        await AssertDegradedAsync(host, "Warning server:quorum (1 2");
        await host.StopAsync();
    }

    [Fact]
    public async Task Shard_with_two_replicas_accepts_durable_writes_again_after_one_is_lost()
    {
        var options = ClusterFixture.QuickOptions with { ReplicasPerPrimary = 2 };
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(options));
        await using var client = await TestClient.ConnectAsync(cluster.ConnectionString);
        await using var writer = client.CreateWriter(new());
        await Eventually.HoldsAsync(() => CountAsync(writer), "both replicas acknowledge writes");
        var primary = cluster.Topology.NodeAt(client.Deployment.PrimaryOf("count").EndPoint)!;
        var lost = cluster[cluster.Topology.ReplicasOf(primary)[0]];

        // The replica stays a healthy member of the cluster, so the other nodes never report it as down.
        await lost.ExecuteAsync(default, "CONFIG", "SET", "masterauth", "wrong");
        await lost.ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "master");

        await AssertOneOfTwoAsync(writer);
        await Eventually.HoldsAsync(() => CountAsync(writer), "the other replica's acknowledgement is enough", s_bound);
    }

    private static RedisProcess ReplicaOf(OwnServers servers, int index)
        => servers.Redis[servers.Redis.Topology.Replicas[index]];

    private static async Task CountAsync(DurableWriter writer)
        => await writer.EvaluateAsync(s_count, ["count"], [], Durability.Replica, default);

    private static async Task AssertOneOfTwoAsync(DurableWriter writer)
    {
        var thrown = await Assert.ThrowsAsync<NotDurableException>(() => CountAsync(writer));
        Assert.Equal((2, 1), (thrown.Required, thrown.Acknowledged));
    }

    private static async Task<IHost> StartHostAsync(OwnServers servers)
    {
        var builder = TestHost.CreateBuilder(servers.ConnectionString);
        builder.AddRedisCoordination().NamedAfterHost();
        return await TestHost.BuildAndStartAsync(builder);
    }

    private static Task AssertDegradedAsync(IHost host, string finding, string fact = "")
    {
        var health = host.Services.GetRequiredService<HealthCheckService>();
        return Eventually.HoldsAsync(
            async () =>
            {
                var report = await health.CheckHealthAsync(check => check.Name == "redis-server");
                var entry = report.Entries["redis-server"];
                Assert.Contains(finding, entry.Data.Findings(), StringComparison.Ordinal);
                Assert.Contains(fact, entry.Description, StringComparison.Ordinal);
                Assert.Equal(HealthStatus.Degraded, entry.Status);
            },
            finding,
            s_bound);
    }
}
