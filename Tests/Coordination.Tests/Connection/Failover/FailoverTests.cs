using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Connection.Failover;

public sealed class FailoverTests(SentinelFixture redis) : IClassFixture<SentinelFixture>
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task All_features_continue_on_the_new_primary_after_the_old_one_is_killed()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromSeconds(5) });
        var topic = Numbered.Topic("{failover}");
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g", MinIdle = TimeSpan.FromSeconds(2) });
        var before = await client.Leases.AcquireAsync("failover:lease", new LeaseOptions { Ttl = TimeSpan.FromSeconds(60) });
        var held = await client.Leases.AcquireAsync("failover:held", new LeaseOptions { Ttl = TimeSpan.FromSeconds(60) });
        await client.AppendNumbersAsync("{failover}", 0, 100);
        await group.ReceivedAsync(100);
        // Waits for both replicas, because either may be promoted. Their acknowledgements also cover all earlier writes.
        await using (var both = client.CreateWriter(new() { Replicas = 2, AcknowledgeTimeout = s_bound }))
        {
            await both.EvaluateAsync(s_count, ["failover:acknowledged"], [], Durability.Replica, default);
        }
        await writer.EvaluateAsync(s_count, ["failover:count"], [], Durability.Replica, default);
        Assert.Equal(1, (int)await client.Database.StringGetAsync("failover:acknowledged"));
        await before.DisposeAsync();

        var channel = new TestChannel(client.Deployment, "news");
        var listener = new Listener();
        await using var subscription = await channel.SubscribeAsync(listener);

        var primary = await redis.Redis.CurrentPrimaryAsync();
        redis.Redis[primary].Kill();
        var promoted = await redis.Redis.WaitForPrimaryOtherThanAsync(primary);

        await Eventually.TrueAsync(() => listener.Gaps.Count > 0, "the subscription reports that messages may be missing", s_bound);
        // After the gap notification, the subscription must not miss any messages.
        await channel.BroadcastAsync(new Said("after"));
        await Eventually.TrueAsync(() => listener.Texts is ["after"], "the subscription receives new messages");
        await Eventually.HoldsAsync(() => writer.EvaluateAsync(s_count, ["failover:count"], [], Durability.Replica, default),
            "new durable writes are acknowledged", s_bound);
        Assert.Equal(promoted.Port, Assert.IsType<System.Net.IPEndPoint>(client.Shard.EndPoint).Port);
        Assert.Equal(1, (int)await client.Database.StringGetAsync("failover:acknowledged"));

        await client.AppendNumbersAsync("{failover}", 100, 100);
        await Eventually.TrueAsync(() => group.Received.Numbers().Distinct().Count() == 200, "the consumers handle new events", s_bound);
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{failover}", "g") == 0, "no event is pending", s_bound);

        await using (var after = await client.Leases.AcquireAsync("failover:lease", new LeaseOptions { WaitTimeout = s_bound }))
        {
            Assert.True(after.FencingToken > before.FencingToken, $"{after.FencingToken} after {before.FencingToken}");
        }
        // The lease has survived the failover, and no other client can acquire it.
        held.ThrowIfLost();
        Assert.Null(await client.Leases.TryAcquireAsync("failover:held"));
        await held.DisposeAsync();
        Assert.False(await client.Database.KeyExistsAsync("failover:held:{default}"));
    }
}
