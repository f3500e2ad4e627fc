using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.Locking.Redlock;

public sealed class RedlockLeaseTests(RedlockFixture redis) : RedlockLeaseTestBase(redis), IClassFixture<RedlockFixture>
{
    private const string CompareAndDelete =
        "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";

    [Fact]
    public async Task Lease_is_mutually_exclusive_with_other_Redlock_clients()
    {
        await using var client = await ConnectAsync();
        await using (await client.Leases.AcquireAsync("theirs"))
        {
            await Eventually.TrueAsync(async () => await client.HeldOnAsync("theirs") == 5, "all nodes hold the lease");
            Assert.All(await SetAsync(client, "theirs", "them", 5), Assert.False);
        }
        await Eventually.TrueAsync(async () => await client.HeldOnAsync("theirs") == 0, "no node holds the lease");
        Assert.All(await SetAsync(client, "theirs", "them", 5), Assert.True);
        Assert.Null(await client.Leases.TryAcquireAsync("theirs", s_once));
        Assert.All(client.Nodes, n => Assert.Equal("them", n.StringGet("theirs")));

        var waiting = client.Leases.AcquireAsync("theirs", new LeaseOptions { Ttl = TimeSpan.FromSeconds(4),
            WaitTimeout = TimeSpan.FromSeconds(60) });
        foreach (var node in client.Nodes)
        {
            Assert.Equal(1, (int)await node.ScriptEvaluateAsync(CompareAndDelete, ["theirs"], ["them"]));
        }
        await using var lease = await waiting;
        lease.ThrowIfLost();
    }

    [Fact]
    public async Task Waiter_gets_the_lease_of_a_dead_holder_when_its_TTL_expires()
    {
        await using var client = await ConnectAsync();
        foreach (var node in client.Nodes)
        {
            await node.StringSetAsync("died", "a process that was killed", TimeSpan.FromSeconds(2));
        }
        await using var lease = await client.Leases.AcquireAsync("died", new LeaseOptions { WaitTimeout = TimeSpan.FromSeconds(60) });
        lease.ThrowIfLost();
    }

    [Fact]
    public async Task Wait_times_out_on_time_and_leaves_no_keys()
    {
        await using var one = await ConnectAsync();
        await using var other = await ConnectAsync();
        await using (await one.Leases.AcquireAsync("bounded"))
        {
            Assert.Null(await other.Leases.TryAcquireAsync("bounded", new LeaseOptions { WaitTimeout = TimeSpan.FromMilliseconds(300) }));
            await Assert.ThrowsAsync<LeaseNotAcquiredException>(
                () => other.Leases.AcquireAsync("bounded", new LeaseOptions { WaitTimeout = TimeSpan.FromMilliseconds(10) }));
        }
        await Eventually.TrueAsync(async () => await one.HeldOnAsync("bounded") == 0, "no node holds the lease");
    }

    [Fact]
    public async Task Lease_is_lost_and_disposes_safely_after_its_provider_is_disposed()
    {
        await using var client = await ConnectAsync();
        var lease = await client.Leases.AcquireAsync("orphaned", new LeaseOptions { Ttl = TimeSpan.FromMilliseconds(500) });
        await client.Leases.DisposeAsync();
        await Eventually.TrueAsync(() => lease.LostToken.IsCancellationRequested, "the holder is notified that the lease is lost");
        await lease.DisposeAsync();
    }
}
