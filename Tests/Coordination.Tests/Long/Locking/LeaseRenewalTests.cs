using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Long.Locking;

public sealed class LeaseRenewalTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Renewal_keeps_the_lease_beyond_its_TTL()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // The lease is renewed after a third of its TTL. The remaining time allows for delays on a busy machine.
        var ttl = TimeSpan.FromSeconds(6);
        await using var lease = await client.Leases.AcquireAsync("renewed", new LeaseOptions { Ttl = ttl });
        var owner = await client.Database.StringGetAsync("renewed:{default}");
        // This key is not renewed. When it has expired, twice the TTL has passed on the server.
        await client.Database.StringSetAsync("renewed:control", "", 2 * ttl);

        await Eventually.TrueAsync(async () => !await client.Database.KeyExistsAsync("renewed:control"), "twice the TTL has passed");

        lease.ThrowIfLost();
        Assert.Equal(owner, await client.Database.StringGetAsync("renewed:{default}"));
    }
}
