using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.Locking;

public sealed class LeaseRenewalTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Lease_without_renewal_goes_to_the_next_caller_after_its_TTL()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var expired = await client.Leases.AcquireAsync("expired",
            new LeaseOptions { Ttl = TimeSpan.FromMilliseconds(500), AutoRenew = false });
        await using var next = await client.Leases.AcquireAsync("expired", new LeaseOptions { WaitTimeout = TimeSpan.FromSeconds(30) });
        Assert.False(expired.IsHeld);
        next.ThrowIfLost();
    }

    [Fact]
    public async Task LostToken_is_cancelled_when_the_lease_key_is_deleted()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var lease = await client.Leases.AcquireAsync("gone", new LeaseOptions { Ttl = TimeSpan.FromSeconds(3) });
        await client.Database.KeyDeleteAsync("gone:{default}");

        await IsLostAsync(lease);

        Assert.Throws<LeaseLostException>(lease.ThrowIfLost);
        Assert.False(await client.Database.KeyExistsAsync("gone:{default}"));
    }

    private static Task IsLostAsync(ILease lease)
        => Eventually.TrueAsync(() => lease.LostToken.IsCancellationRequested, "the holder is notified that the lease is lost");
}
