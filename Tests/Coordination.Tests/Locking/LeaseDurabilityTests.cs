using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests leases that a replica must acknowledge before the client receives them.</summary>
public sealed class LeaseDurabilityTests(ReplicaFixture redis) : IClassFixture<ReplicaFixture>
{
    private static readonly LeaseOptions s_replica = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(5),
        Durability = Durability.Replica };
    private static readonly LeaseOptions s_memory = s_replica with { Durability = Durability.Memory };

    [Fact]
    public async Task Lease_is_released_when_no_replica_acknowledges_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var patient = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMinutes(1) });
        await using var hasty = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) });
        await using var durable = Provider(patient);
        await using var undurable = Provider(hasty);

        var first = await client.Leases.AcquireAsync("safe", s_memory);
        var next = durable.AcquireAsync("safe", s_replica);
        await client.UntilQueuedAsync("safe", 1);
        await first.DisposeAsync();
        await (await next.WaitAsync(Eventually.DefaultBound)).DisposeAsync();

        // Without an acknowledgement, the client must not receive a lease, whether the lease was free or handed over by another client.
        var held = await client.Leases.AcquireAsync("handed-over", s_memory);
        var waiting = undurable.AcquireAsync("handed-over", s_replica);
        await client.UntilQueuedAsync("handed-over", 1);
        var replica = redis.Redis[redis.Redis.Topology.Replicas[0]];
        replica.Freeze();
        var thrown = await Assert.ThrowsAsync<NotDurableException>(() => undurable.AcquireAsync("unsafe", s_replica));
        Assert.Equal(0, thrown.Acknowledged);
        await held.DisposeAsync();
        await Assert.ThrowsAsync<NotDurableException>(() => waiting.WaitAsync(Eventually.DefaultBound));
        await Eventually.TrueAsync(
            async () => !await client.Database.KeyExistsAsync("unsafe:{default}") && !await client.Database.KeyExistsAsync("handed-over:{default}"),
            "both leases are released");
        replica.Thaw();

        RedisLeaseProvider Provider(DurableWriter writer)
            => new(client.Deployment, writer, null, null);
    }
}
