using System.Diagnostics;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Locking;

[Trait("Speed", "Fast")]
public sealed class LeaseTelemetryTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Lease_span_is_named_after_the_resource_prefix_and_records_the_queue_position()
    {
        using var root = new Activity("test").Start();
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);

        var held = await client.Leases.AcquireAsync("traced_lock:{7}");
        var waiting = client.Leases.AcquireAsync("traced_lock:{7}");
        await Eventually.TrueAsync(async () => await client.Database.SortedSetLengthAsync("traced_lock:{7}:queue") == 1, "the waiter is in the queue");
        await held.DisposeAsync();
        await (await waiting).DisposeAsync();
        await (await client.Leases.AcquireAsync("traced")).DisposeAsync();
        await (await client.Leases.AcquireAsync("{traced}")).DisposeAsync();

        var spans = telemetry.OperationsOf(root);
        Assert.Equal(["lease acquire traced_lock", "lease acquire traced_lock", "lease acquire", "lease acquire"],
            spans.Select(s => s.DisplayName));
        var waited = spans[1];
        Assert.Equal("traced_lock:{7}", waited.GetTagItem("redis.lock.resource"));
        Assert.Equal(0, waited.GetTagItem("redis.lock.queue_position"));
        Assert.Equal(true, waited.GetTagItem("redis.lock.handed_over"));
        Assert.Equal("acquired", waited.GetTagItem("redis.lock.outcome"));
    }

    [Fact]
    public async Task Lease_metrics_are_not_tagged_with_the_resource_name()
    {
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);

        var held = await client.Leases.AcquireAsync("measured-lease");
        var waiting = client.Leases.AcquireAsync("measured-lease");
        await client.UntilQueuedAsync("measured-lease", 1);
        await held.DisposeAsync();
        await (await waiting).DisposeAsync();

        // The client counts a waiter only after Redis has replied. The gauge keeps its peak, so read it after the wait.
        telemetry.Observe();

        Assert.Contains(telemetry.Values, value => value is ("redis.lock.waiters", > 0));
        // Checks only the expected instruments, because other tests in this process also record measurements.
        string[] expected = ["redis.lock.wait.duration", "redis.lock.hold.duration", "redis.lock.contentions"];
        Assert.All(expected, name => Assert.Contains(telemetry.Values, v => v.Name == name));
        Assert.Empty(telemetry.With("measured-lease"));
    }
}
