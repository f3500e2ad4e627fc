using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Executables;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Connection;

/// <summary>
/// Tests level Fsync with the installed Redis version. Redis 7.2 and later support it. With earlier versions, the writer must throw an
/// exception.
/// </summary>
public sealed class FsyncTests
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");
    private static readonly bool s_supported = RedisServerBinary.Find().Version >= new Version(7, 2);

    [Fact]
    public async Task Fsync_write_succeeds_only_if_the_servers_can_confirm_that_it_is_on_disk()
    {
        await using var own = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 1, Sentinels = 0,
            Persistence = RedisPersistence.AofAlways });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromSeconds(30) });
        var fsync = writer.EvaluateAsync(s_count, ["fsync"], [], Durability.Fsync, default);
        // The library sends both writes in one group. If the server does not support the level of one write, the other write must still
        // succeed.
        var replica = writer.EvaluateAsync(s_count, ["replica"], [], Durability.Replica, default);
        Assert.Equal(1, (int)await replica);
        if (s_supported)
        {
            Assert.Equal(1, (int)await fsync);
            // A replica without an append-only file must not count for level Fsync, although WAIT counts it.
            await own.Redis[own.Redis.Topology.Replicas[0]].ExecuteAsync(default, "CONFIG", "SET", "appendonly", "no");
            await using var hasty = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) });
            var late = await Assert.ThrowsAsync<NotDurableException>(
                () => hasty.EvaluateAsync(s_count, ["memory"], [], Durability.Fsync, default));
            Assert.Contains("append-only file", late.Message, StringComparison.Ordinal);
            Assert.True(client.Shard.FailedVerdict?.IsDiskBehind);
            return;
        }
        var thrown = await Assert.ThrowsAsync<DurabilityNotSupportedException>(() => fsync);
        Assert.Contains("Redis 7.2", thrown.Message, StringComparison.Ordinal);
        Assert.False(await client.Database.KeyExistsAsync("fsync"));
    }

    [Fact]
    public async Task Disk_of_a_replica_with_priority_0_does_not_stand_in_for_another_one()
    {
        await using var own = await OwnServers.StartAsync(new());
        var excluded = own.Redis[own.Redis.Topology.Replicas[0]];
        await excluded.ExecuteAsync(default, "CONFIG", "SET", "replica-priority", "0");
        await excluded.ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "normal");
        await own.Redis[own.Redis.Topology.Replicas[1]].ExecuteAsync(default, "CONFIG", "SET", "appendonly", "no");
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var writer = client.CreateWriter(new());
        await Eventually.TrueAsync(
            () => client.Shard.Follower!.RecentViews().Count(view => view.Replicas.Any(replica => replica.Priority == 0)) == 3,
            "the Sentinels know the priority");

        var thrown = await Record.ExceptionAsync(() => writer.EvaluateAsync(s_count, ["fsync"], [], Durability.Fsync, default));

        Assert.IsType(s_supported ? typeof(NotDurableException) : typeof(DurabilityNotSupportedException), thrown);
    }

    [Fact]
    public async Task Host_that_requires_Fsync_does_not_start_on_a_server_without_support_for_it()
    {
        // This setting is not enough for level Fsync in any version.
        await using var own = await OwnServers.StartAsync(
            new() { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.AofEverySecond });
        using var host = Host(own.ConnectionString, Durability.Fsync);
        var thrown = await Assert.ThrowsAsync<ReleaseRefusedException>(() => host.StartAsync());
        Assert.Contains(s_supported ? "appendfsync always" : "Redis 7.2", thrown.Message, StringComparison.Ordinal);
        using var modest = Host(own.ConnectionString, Durability.Replica);
        await modest.StartAsync();
        await modest.StopAsync();
    }

    private static IHost Host(string connectionString, Durability durability)
    {
        var builder = TestHost.CreateBuilder(connectionString);
        TestHost.AcceptDataLoss(builder.Services.AddRedisCoordinationCore().NamedAfterHost())
            .Configure(options => options.Durability = durability);
        return builder.Build();
    }
}
