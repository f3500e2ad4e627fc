using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests which waiters an instance reports to the dashboard. The relay of an outbox is a leader service too.</summary>
[Trait("Speed", "Fast")]
public sealed class StandbyContentionTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Lease = "leader:standing-by";

    [Fact]
    public async Task Instance_that_stands_by_for_a_leader_is_no_waiter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var leader = await client.Leases.AcquireAsync(Lease, new() { Ttl = TimeSpan.FromMinutes(5) });
        await using var standby = await TestHost.StartAsync(redis.ConnectionString, builder => builder.AddLeaderService<Idle>("standing-by"));
        await client.UntilQueuedAsync(Lease, 1);
        using var leaving = new CancellationTokenSource();

        var competing = standby.Leases.AcquireAsync(Lease, new() { WaitTimeout = TimeSpan.FromMinutes(5) }, leaving.Token);
        await client.UntilQueuedAsync(Lease, 2);
        await Eventually.TrueAsync(() => CountWaiters() == 1, "only the competing caller counts");

        await leaving.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => competing);
        await client.UntilQueuedAsync(Lease, 1);
        Assert.Equal(0, CountWaiters());
    }

    private static long CountWaiters() => WaiterCount.Of("lease").Read().Queues.GetValueOrDefault(WaiterCount.IdOf(Lease));

    private sealed class Idle : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) => Task.CompletedTask;
    }
}
