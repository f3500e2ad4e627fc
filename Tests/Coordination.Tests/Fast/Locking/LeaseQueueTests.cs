using System.Collections.Concurrent;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Fast.Locking;

/// <summary>Tests the order of the waiters, and that the queue does not get stuck or leave keys behind.</summary>
public sealed class LeaseQueueTests(RedisFixture redis) : LeaseQueueTestBase, IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Reassigning_a_free_lease_without_waiters_leaves_no_keys_in_Redis()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var script = new LeaseScript(client.Deployment);
        var giver = new LeaseWaiter("deserted", script.KeysOf("deserted", s_long), "giver", s_long);

        Assert.Equal(0, (long)await script.RunAsync("reassign", giver));

        await NothingIsLeftAsync(client, "deserted");
    }

    [Fact]
    public void Waiter_does_not_miss_a_notification_that_arrives_before_it_starts_waiting()
    {
        var waiter = new LeaseWaiter("woken", [], "owner", s_long);

        waiter.Wake();

        Assert.True(waiter.WaitAsync(s_bound, TimeProvider.System, CancellationToken.None).IsCompletedSuccessfully);
    }

    [Fact]
    public async Task Waiters_in_two_processes_get_the_lease_in_arrival_order()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await one.Leases.AcquireAsync("fifo", s_long);
        var served = new ConcurrentQueue<(int Number, long Token)>();
        var waiting = new List<Task>();
        for (var i = 0; i < 20; i++)
        {
            waiting.Add(ServeAsync(i % 3 == 0 ? other : one, i));
            await one.UntilQueuedAsync("fifo", i + 1);
        }

        await held.DisposeAsync();
        await Task.WhenAll(waiting).WaitAsync(s_bound);

        Assert.Equal(Enumerable.Range(0, 20), served.Select(s => s.Number));
        Assert.Equal(served.Select(s => s.Token).Order(), served.Select(s => s.Token));
        await NothingIsLeftAsync(one, "fifo");

        async Task ServeAsync(TestClient client, int number)
        {
            await using var lease = await client.Leases.AcquireAsync("fifo", s_long);
            served.Enqueue((number, lease.FencingToken));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task New_caller_does_not_bypass_the_queue_when_the_lease_is_free(bool fenceIsEvicted)
    {
        var name = $"overtake:{fenceIsEvicted}";
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync(LeaseKeys.Of(name).Lease, "somebody");
        var first = client.Leases.AcquireAsync(name, s_long);
        await client.UntilQueuedAsync(name, 1);
        // Releases the lease in the same way as a client without queue support: no waiter is woken.
        await client.Database.KeyDeleteAsync(LeaseKeys.Of(name).Lease);
        if (fenceIsEvicted)
        {
            Assert.True(await client.Database.KeyDeleteAsync(LeaseKeys.Of(name).Fence));
        }

        Assert.Null(await client.Leases.TryAcquireAsync(name, s_long with { WaitTimeout = TimeSpan.Zero }));

        // The new caller did not acquire the lease, but handed it to the first waiter.
        var lease = await first.WaitAsync(s_bound);
        await lease.DisposeAsync();
        await using var next = await client.Leases.AcquireAsync(name, s_long);
        Assert.True(next.FencingToken > lease.FencingToken);
        await next.DisposeAsync();
        await NothingIsLeftAsync(client, name);
    }

    [Fact]
    public async Task Lease_is_handed_off_even_if_its_stored_fencing_token_was_evicted()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await client.Leases.AcquireAsync("evicted", s_long);
        var waiting = other.Leases.AcquireAsync("evicted", s_long);
        await client.UntilQueuedAsync("evicted", 1);
        Assert.True(await client.Database.KeyDeleteAsync("evicted:{default}:fence"));

        await held.DisposeAsync();

        await using var lease = await waiting.WaitAsync(s_bound);
        Assert.True(lease.FencingToken > held.FencingToken);
    }

    [Fact]
    public async Task Waiter_queue_has_an_expiry()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var held = await client.Leases.AcquireAsync("mortal", s_long);
        using var cancellation = new CancellationTokenSource();
        var waiting = client.Leases.AcquireAsync("mortal", s_long, cancellation.Token);
        await client.UntilQueuedAsync("mortal", 1);

        var left = await client.Database.KeyTimeToLiveAsync("mortal:{default}:queue");

        // The queue must not expire while the waiter sleeps. Otherwise, the waiter would lose its position.
        Assert.InRange(left ?? TimeSpan.MaxValue, s_long.Ttl, 2 * s_long.Ttl);
        await cancellation.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting);
        await Eventually.TrueAsync(async () => !await client.Database.KeyExistsAsync("mortal:{default}:queue"), "the queue is deleted");
    }

    [Fact]
    public async Task Waiter_that_retries_keeps_its_queue_position_and_its_token()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("again:{default}", "somebody", TimeSpan.FromMinutes(1));
        var first = await JoinAsync(client, "again", "first", s_bound);
        await JoinAsync(client, "again", "second", s_bound);

        var again = await JoinAsync(client, "again", "first", s_bound);

        Assert.Equal((0, first.QueueToken), (again.QueuePosition, again.QueueToken));
    }

    [Fact]
    public async Task Waiter_gets_the_full_TTL_only_after_it_confirms_the_lease_handed_to_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (keys, timeout) = (LeaseKeys.Of("marked"), TimeSpan.FromHours(1));
        await client.Database.SortedSetAddAsync(keys.Queue, "first", 7);
        await JoinAsync(client, "marked", "second", timeout);
        Assert.Equal(["*first", "second"], await client.Database.SortedSetRangeByRankAsync(keys.Queue));

        Assert.True((await JoinAsync(client, "marked", "first", timeout)).WasHandedOff);

        Assert.Equal(["second"], await client.Database.SortedSetRangeByRankAsync(keys.Queue));
        Assert.True(await client.Database.KeyTimeToLiveAsync(keys.Lease) <= TimeSpan.FromMinutes(1));
    }
}
