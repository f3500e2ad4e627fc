using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Connection;

/// <summary>Tests the default durability of an instance that starts while the only replica is unavailable.</summary>
public sealed class ReplicaMarkTests : IAsyncLifetime
{
    private OwnServers _servers = null!;

    private RedisProcess Replica => _servers.Redis[_servers.Redis.Topology.Replicas[0]];

    private string OfPrimary => _servers.Redis.Topology.ConnectionStringOf(_servers.Server.Node);

    public async ValueTask InitializeAsync() => _servers = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });

    public async ValueTask DisposeAsync() => await _servers.DisposeAsync();

    [Fact]
    public async Task Instance_that_starts_without_the_replica_waits_for_it_but_the_promoted_server_does_not()
    {
        var user = await _servers.Redis.AddUserAsync(new RedisAccessRules("bank").Records("account").Locks("payout"));
        await using var earlier = await TestHost.StartAsync($"{OfPrimary},{user}");
        await WriteAsync(earlier);
        await PromoteReplicaAsync();

        await using var later = await TestHost.StartAsync($"{OfPrimary},{user}", WaitBriefly);
        await using var afterFailover = await TestHost.StartAsync($"{_servers.Redis.Topology.ConnectionStringOf(Replica.Node)},{user}");

        await Assert.ThrowsAsync<NotDurableException>(() => WriteAsync(later));
        await Assert.ThrowsAsync<NotDurableException>(() => later.Leases.AcquireAsync("payout"));
        Assert.Equal(Durability.Memory, await afterFailover.Store.GetDefaultDurabilityAsync());
        await WriteAsync(afterFailover);
    }

    [Fact]
    public async Task Instance_that_never_writes_marks_the_primary_and_a_restart_of_Redis_ends_the_mark()
    {
        await using (await TestHost.StartAsync(OfPrimary))
        {
            var key = new UserKeys("default").GroupsOf("replicas:of-primary");
            await Eventually.HoldsAsync(
                async () => Assert.NotNull(await _servers.Server.ExecuteAsync(default, "HGET", key, "run_id")), "the primary is marked");
        }

        await PromoteReplicaAsync();
        var whileMarked = await ReadLevelOfNewInstanceAsync();
        await _servers.Server.StopAsync();
        await _servers.Server.StartAsync();

        Assert.Equal(Durability.Replica, whileMarked);
        Assert.Equal(Durability.Memory, await ReadLevelOfNewInstanceAsync());
    }

    private static Task WriteAsync(TestHost host) => host.Store.WriteAsync(tx => tx.Set("ann", new Account(1)));

    private static void WaitBriefly(RedisCoordinationBuilder redis)
        => redis.Services.Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = TimeSpan.FromMilliseconds(50));

    private async Task<Durability> ReadLevelOfNewInstanceAsync()
    {
        await using var host = await TestHost.StartAsync(OfPrimary);
        return await host.Store.GetDefaultDurabilityAsync();
    }

    private async Task PromoteReplicaAsync()
    {
        await Replica.ExecuteAsync(default, "REPLICAOF", "NO", "ONE");
        await Eventually.HoldsAsync(
            async () => Assert.Contains("connected_slaves:0", $"{await _servers.Server.ExecuteAsync(default, "INFO")}", StringComparison.Ordinal),
            "the primary has no replica");
    }
}
