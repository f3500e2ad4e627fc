using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking.Redlock;

public sealed class RedlockLeaseTests(RedlockFixture redis) : IClassFixture<RedlockFixture>
{
    private const string CompareAndDelete =
        "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";

    private static readonly LeaseOptions s_once = new() { WaitTimeout = TimeSpan.Zero };

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Redlock_lease_is_exclusive_and_is_acquired_and_released_on_all_nodes()
    {
        await using var one = await ConnectAsync();
        await using var other = await ConnectAsync();
        await using (var lease = await one.Leases.AcquireAsync("plain"))
        {
            Assert.True(lease.IsHeld);
            // AcquireAsync returns after three of the five nodes have granted the lease. The other two may follow later.
            await Eventually.TrueAsync(async () => await one.HeldOnAsync("plain") == 5, "all nodes hold the lease");
            Assert.Null(await other.Leases.TryAcquireAsync("plain", s_once));
            Assert.Null(await one.Leases.TryAcquireAsync("plain", s_once));
            Assert.Equal(5, await one.HeldOnAsync("plain"));
        }
        await Eventually.TrueAsync(async () => await one.HeldOnAsync("plain") == 0, "no node holds the lease");
        await using var next = await other.Leases.AcquireAsync("plain", s_once);
        next.ThrowIfLost();
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Majority_of_nodes_is_enough_and_keys_of_other_holders_are_left_untouched()
    {
        await using var client = await ConnectAsync();
        Assert.All(await SetAsync(client, "minority", "them", 2), Assert.True);
        await using (var lease = await client.Leases.AcquireAsync("minority", s_once))
        {
            lease.ThrowIfLost();
        }
        Assert.Equal("them", await client.Nodes[0].StringGetAsync("minority"));
        Assert.Equal("them", await client.Nodes[1].StringGetAsync("minority"));

        Assert.All(await SetAsync(client, "majority", "them", 3), Assert.True);
        Assert.Null(await client.Leases.TryAcquireAsync("majority", s_once));
        await Eventually.TrueAsync(async () => await client.HeldOnAsync("majority") == 3, "the client releases the nodes of the failed attempt");
    }

    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData(1, 0)]
    [InlineData(2, 0)]
    [InlineData(3, 1)]
    [InlineData(4, 1)]
    public async Task Redlock_requires_a_majority_for_any_node_count(int nodes, int mayBeMissing)
    {
        var resource = $"nodes:{nodes}";
        await using var client = await ConnectAsync(o =>
        {
            // The single attempt needs the vote of every free node, also on a busy machine.
            o.NodeTimeout = TimeSpan.FromSeconds(10);
            while (o.Nodes.Count > nodes)
            {
                o.Nodes.RemoveAt(nodes);
            }
        });
        Assert.All(await SetAsync(client, resource, "them", mayBeMissing), Assert.True);
        await (await client.Leases.AcquireAsync(resource, s_once)).DisposeAsync();
        await client.Nodes[mayBeMissing].StringSetAsync(resource, "them");
        Assert.Null(await client.Leases.TryAcquireAsync(resource, s_once));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Waiter_is_notified_of_a_release_before_the_TTL_expires()
    {
        await using var one = await ConnectAsync();
        await using var other = await ConnectAsync();
        var held = await one.Leases.AcquireAsync("told", new LeaseOptions { Ttl = TimeSpan.FromMinutes(5) });
        // The TTLs and the timeout are longer than this test waits, so only a message can wake the waiter.
        var waiting = other.Leases.AcquireAsync("told", new LeaseOptions { Ttl = TimeSpan.FromMinutes(5),
            WaitTimeout = TimeSpan.FromMinutes(5) });
        await Eventually.TrueAsync(
            async () => await SubscribersAsync(one, "redlock-free:leases") == 5, "the waiter is subscribed on every node");
        await held.DisposeAsync();
        await using var lease = await waiting.WaitAsync(Eventually.DefaultBound);
        lease.ThrowIfLost();
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Waiter_retries_after_a_split_vote_without_being_notified()
    {
        await using var client = await ConnectAsync();
        var ttl = TimeSpan.FromMinutes(5);
        foreach (var (node, owner) in client.Nodes.Zip(["a", "a", "b", "b", "c"]))
        {
            await node.StringSetAsync("split", owner, ttl);
        }
        var waiting = client.Leases.AcquireAsync("split", new LeaseOptions { Ttl = ttl, WaitTimeout = TimeSpan.FromSeconds(60) });
        await Eventually.TrueAsync(async () => await SubscribersAsync(client, "redlock-free:leases") == 5, "the waiter is subscribed on every node");
        Assert.False(waiting.IsCompleted);
        foreach (var node in client.Nodes.Take(3))
        {
            await node.KeyDeleteAsync("split");
        }
        await using var lease = await waiting;
        lease.ThrowIfLost();
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Contenders_in_several_processes_lose_no_update()
    {
        const int Contenders = 16;
        const int Rounds = 4;
        var clients = await Task.WhenAll(Enumerable.Range(0, 4).Select(_ => ConnectAsync()));
        var options = new LeaseOptions { Ttl = TimeSpan.FromSeconds(30), WaitTimeout = TimeSpan.FromSeconds(120) };
        var count = 0;
        var last = 0L;
        await Task.WhenAll(Enumerable.Range(0, Contenders).Select(i => Task.Run(async () =>
        {
            for (var round = 0; round < Rounds; round++)
            {
                await using var lease = await clients[i % clients.Length].Leases.AcquireAsync("contended", options);
                var (read, before) = (Volatile.Read(ref count), Volatile.Read(ref last));
                Assert.True(lease.FencingToken > before);
                await Task.Yield();
                Volatile.Write(ref count, read + 1);
                Volatile.Write(ref last, lease.FencingToken);
            }
        })));
        Assert.Equal(Contenders * Rounds, count);
        foreach (var client in clients)
        {
            await client.DisposeAsync();
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Callers_in_one_process_are_served_in_arrival_order()
    {
        await using var client = await ConnectAsync();
        var options = new LeaseOptions { WaitTimeout = TimeSpan.FromSeconds(60) };
        var held = await client.Leases.AcquireAsync("ordered", options);
        var served = new List<int>();
        var waiting = new List<Task> { ServeAsync(0) };
        // Only the first waiter competes for the lease and subscribes to the channel. All other waiters queue behind it.
        await Eventually.TrueAsync(async () => await SubscribersAsync(client, "redlock-free:leases") == 5, "the first waiter is subscribed on every node");
        waiting.AddRange(Enumerable.Range(1, 7).Select(ServeAsync));
        await held.DisposeAsync();
        await Task.WhenAll(waiting);
        Assert.Equal(Enumerable.Range(0, 8), served);

        async Task ServeAsync(int i)
        {
            await using var lease = await client.Leases.AcquireAsync("ordered", options);
            served.Add(i);
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Cancelled_acquire_leaves_nothing_behind()
    {
        await using var client = await ConnectAsync();
        for (var i = 0; i < 20; i++)
        {
            using var cancelling = new CancellationTokenSource();
            var acquiring = client.Leases.AcquireAsync("cancelled", s_once, cancelling.Token);
            // Cancels the call at different times, from before the first reply to after the last one.
            for (var spin = 0; spin < i; spin++)
            {
                await Task.Yield();
            }
            await cancelling.CancelAsync();
            try
            {
                await (await acquiring).DisposeAsync();
            }
            catch (Exception e) when (e is OperationCanceledException or LeaseNotAcquiredException)
            {
            }
            await Eventually.TrueAsync(async () => await client.HeldOnAsync("cancelled") == 0, "no node holds the lease");
        }
        using var cancelled = new CancellationTokenSource();
        await cancelled.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => client.Leases.AcquireAsync("cancelled", null, cancelled.Token));

        await using var lease = await client.Leases.AcquireAsync("cancelled");
        using var later = new CancellationTokenSource();
        var waiting = client.Leases.AcquireAsync("cancelled", null, later.Token);
        await later.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Disposed_provider_rejects_new_calls_and_ends_pending_waits()
    {
        await using var one = await ConnectAsync();
        await using var other = await ConnectAsync();
        await using var held = await one.Leases.AcquireAsync("disposed");
        var waiting = other.Leases.AcquireAsync("disposed", new LeaseOptions { WaitTimeout = TimeSpan.FromSeconds(60) });
        await Eventually.TrueAsync(async () => await SubscribersAsync(one, "redlock-free:leases") == 5, "the waiter is subscribed on every node");

        await other.Leases.DisposeAsync();

        await Assert.ThrowsAsync<ObjectDisposedException>(() => waiting);
        await Assert.ThrowsAsync<ObjectDisposedException>(() => other.Leases.AcquireAsync("disposed"));
        await other.Leases.DisposeAsync();
        held.ThrowIfLost();
    }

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

    private static async Task<long> SubscribersAsync(RedlockClient client, string channel)
    {
        var counts = await Task.WhenAll(client.Nodes.Select(n => n.ExecuteAsync("PUBSUB", "NUMSUB", channel)));
        return counts.Sum(c => (long)c[1]);
    }

    private Task<RedlockClient> ConnectAsync(Action<RedlockOptions>? configure = null)
        => RedlockClient.ConnectAsync(redis.Redis, configure);

    private static Task<bool[]> SetAsync(RedlockClient client, string resource, string owner, int nodes)
        => Task.WhenAll(client.Nodes.Take(nodes).Select(n => n.StringSetAsync(resource, owner, TimeSpan.FromMinutes(5), When.NotExists)));
}
