using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.Locking;

public sealed class LeaseInputTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData(100, 10)]
    [InlineData(3_600_000, 60_000)]
    public async Task Minimum_and_maximum_durations_are_accepted(int ttl, int handoff)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var lease = await client.Leases.AcquireAsync($"limit:{ttl}",
            new LeaseOptions { Ttl = TimeSpan.FromMilliseconds(ttl), HandoffTimeout = TimeSpan.FromMilliseconds(handoff) });
        Assert.Equal($"limit:{ttl}", lease.Resource);
    }
}
