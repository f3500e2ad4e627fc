using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Long.Failover;

public sealed class PrimaryFollowerTests(SentinelFixture redis)
    : PrimaryFollowerTestBase(redis), IClassFixture<SentinelFixture>
{
    [Fact]
    public async Task Connection_attempt_to_a_former_primary_is_abandoned()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString,
            configure: o => o.ConnectTimeout = 10 * (int)s_bound.TotalMilliseconds);
        await client.Database.PingAsync();
        var before = await redis.Redis.CurrentPrimaryAsync();
        redis.Redis[before].Freeze();

        await using var connection = await client.Shard.OpenDedicatedAsync("test", TimeSpan.FromSeconds(1), RedisPrimary.DefaultRetryTimeout,
            default)
            .WaitAsync(s_bound);

        Assert.NotEqual(Node(before), connection.Node);
        Assert.Equal(client.Shard.EndPoint, connection.Node);
    }
}
