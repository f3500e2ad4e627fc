using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Coordination.Tests.Long.Cluster;

public sealed class ForcedFailoverTests(PatientClusterFixture redis) : IClassFixture<PatientClusterFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private string Forced => $"{redis.ConnectionString},failover=forced";

    [Fact]
    public async Task Frozen_primary_does_not_trigger_a_forced_failover()
    {
        await redis.Cluster.WaitUntilCompleteAsync();
        await using var client = await TestClient.ConnectAsync(Forced);
        var tag = Tags.OfAll(redis.Cluster)[1];
        await using var plain = new CountingLoad(client, $"frozen:{tag}");
        await Eventually.TrueAsync(() => plain.Succeeded > 50, "the counter accepts writes");
        var primary = await redis.Cluster.PrimaryOfAsync(KeySlot.Of(plain.Key));

        redis.Cluster[primary].Freeze();
        // Waits long enough for a forced failover. A suspended primary must not cause one.
        await Eventually.TrueAsync(() => plain.Longest > TimeSpan.FromSeconds(2), "writes are delayed");
        redis.Cluster[primary].Thaw();

        var before = plain.Succeeded;
        await Eventually.TrueAsync(() => plain.Succeeded > before + 50, "the counter accepts writes again");
        Assert.Equal(primary, await redis.Cluster.PrimaryOfAsync(KeySlot.Of(plain.Key)));
    }

    /// <summary>Tests a forced failover away from a running primary, as if both witnesses were wrong.</summary>
    [Fact]
    public async Task Forced_failover_of_a_live_primary_loses_no_replicated_write()
    {
        await redis.Cluster.WaitUntilCompleteAsync();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var tag = Tags.OfAll(redis.Cluster)[1];
        await using var durable = new CountingLoad(client, $"replaced:{tag}", writer);
        await Eventually.TrueAsync(() => durable.Succeeded > 50, "the counter accepts writes");
        var primary = await redis.Cluster.PrimaryOfAsync(KeySlot.Of(durable.Key));
        var replica = redis.Cluster.Topology.Nodes.First(
            n => n != primary && RedisClusterTopology.ShardOf(n) == RedisClusterTopology.ShardOf(primary));

        await redis.Cluster[replica].ExecuteAsync(default, "CLUSTER", "FAILOVER", "FORCE");
        await redis.Cluster.WaitForPrimaryOtherThanAsync(KeySlot.Of(durable.Key), primary);

        var before = durable.Succeeded;
        await Eventually.TrueAsync(() => durable.Succeeded > before + 50, "the former primary acknowledges writes as a replica", s_bound);
        Assert.Null(await durable.CheckAsync(client));
        await redis.Cluster.WaitUntilCompleteAsync();
    }
}
