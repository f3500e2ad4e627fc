using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Coordination.Tests.Full.Cluster;

public sealed class MovingSlotTests(ClusterFixture redis) : IClassFixture<ClusterFixture>
{
    [Fact]
    public async Task Errors_and_health_checks_name_a_slot_that_is_being_migrated()
    {
        await using var host = await TestHost.StartAsync(redis.ConnectionString);
        await host.Store.TransactAsync(tx => tx.CreditAsync("a"));
        await host.Store.TransactAsync(tx => tx.CreditAsync("b"));
        var slot = KeySlot.Of("{default}");
        var from = await redis.Cluster.PrimaryOfAsync(slot);
        var to = redis.Cluster.Topology.Primaries.First(primary => primary != from);

        await redis.Cluster.MoveSlotPartlyAsync(slot, from, to);

        await host.UntilHealthAsync("redis", HealthStatus.Degraded, $"Slot {slot}: moving key by key");
        var errors = await Task.WhenAll(
            Assert.ThrowsAsync<RedisUnavailableException>(() => host.Events.PublishAsync(new Credited("a"))),
            Assert.ThrowsAsync<RedisUnavailableException>(() => host.Store.TransactAsync(tx => tx.CreditAsync("new"))),
            Assert.ThrowsAsync<RedisUnavailableException>(() => host.Leases.AcquireAsync("lock:{default}")));
        Assert.All(errors, error => Assert.True(error.Message.Contains("slot is moving", StringComparison.Ordinal), error.ToString()));

        await redis.Cluster.MoveSlotAsync(slot, from, to);

        await host.UntilHealthAsync("redis", HealthStatus.Healthy);
        Assert.Equal(2, await host.Store.TransactAsync(tx => tx.CreditAsync("a")));
        Assert.Equal(0, await host.Store.BalanceAsync("new"));
    }
}
