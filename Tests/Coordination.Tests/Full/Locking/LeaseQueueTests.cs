using AspireRedis.Harness;
using AspireRedis.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Full.Locking;

/// <summary>Tests the order of the waiters, and that the queue does not get stuck or leave keys behind.</summary>
public sealed class LeaseQueueTests(RedisFixture redis) : LeaseQueueTestBase, IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Waiters_of_a_dead_process_delay_the_queue_by_only_one_timeout()
    {
        // The test fails if each of the twenty dead waiters delays the next one by the hand-off timeout.
        var options = s_long with { HandoffTimeout = TimeSpan.FromSeconds(2) };
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await client.Leases.AcquireAsync("dead-waiters", options);
        await using var puppet = PuppetProcess.Start("queue", [redis.ConnectionString, "dead-waiters", "20"]);
        await client.UntilQueuedAsync("dead-waiters", 20);
        var next = other.Leases.AcquireAsync("dead-waiters", options);
        await client.UntilQueuedAsync("dead-waiters", 21);

        puppet.Kill();
        await held.DisposeAsync();

        await using var lease = await next.WaitAsync(s_bound);
        lease.ThrowIfLost();
    }

    [Fact]
    public async Task Waiter_notices_after_reconnecting_that_the_lease_was_handed_to_it()
    {
        await using var holder = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        for (var round = 0; round < 3; round++)
        {
            var held = await holder.Leases.AcquireAsync("unheard", s_long);
            var waiting = client.Leases.AcquireAsync("unheard", s_long);
            await holder.UntilQueuedAsync("unheard", 1);

            // Sends both commands together, so that no waiter is subscribed at the time of the hand-off.
            var kill = holder.Database.ExecuteAsync("CLIENT", "KILL", "TYPE", "pubsub");
            await held.DisposeAsync();
            await kill;

            await (await waiting.WaitAsync(s_bound)).DisposeAsync();
        }
    }

    [Fact]
    public async Task Waiter_without_notifications_checks_again_when_the_TTL_of_the_holder_expires()
    {
        await using var server = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 0, Sentinels = 0,
            ServerSettings = ["rename-command PUBLISH \"\""] });
        await using var holder = await TestClient.ConnectAsync(server.ConnectionString);
        await using var client = await TestClient.ConnectAsync(server.ConnectionString);
        var ttl = TimeSpan.FromSeconds(2);
        var held = await holder.Leases.AcquireAsync("mute", s_long with { Ttl = ttl });
        var waiting = client.Leases.AcquireAsync("mute", s_long);
        await client.UntilQueuedAsync("mute", 1);

        await held.DisposeAsync();

        await (await waiting.WaitAsync(s_bound)).DisposeAsync();
        await NothingIsLeftAsync(client, "mute");
    }

    [Fact]
    public async Task Waiters_queue_again_when_the_queue_is_lost()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("lost-queue:{default}", "somebody", TimeSpan.FromSeconds(5));
        var waiting = Enumerable.Range(0, 5).Select(_ => client.Leases.AcquireAsync("lost-queue", s_long)).ToList();
        await client.UntilQueuedAsync("lost-queue", 5);
        Assert.True(await client.Database.KeyDeleteAsync("lost-queue:{default}:queue"));

        foreach (var _ in Enumerable.Range(0, 5))
        {
            var next = await Task.WhenAny(waiting).WaitAsync(s_bound);
            waiting.Remove(next);
            await (await next).DisposeAsync();
        }
        await NothingIsLeftAsync(client, "lost-queue");
    }

    [Fact]
    public async Task Waiter_with_a_short_timeout_does_not_shorten_the_expiry_of_the_wait_queue()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("kept:{default}", "somebody", TimeSpan.FromMinutes(1));

        await JoinAsync(client, "kept", "patient", TimeSpan.FromHours(1));
        await JoinAsync(client, "kept", "impatient", TimeSpan.FromSeconds(1));

        Assert.True(await client.Database.KeyTimeToLiveAsync("kept:{default}:queue") > TimeSpan.FromHours(1));
    }

    [Fact]
    public async Task Retried_acquire_finds_the_lease_that_its_first_attempt_obtained()
    {
        await using var server = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(server.ConnectionString, configure: o => o.AsyncTimeout = 2000);
        await client.Database.StringSetAsync("ambiguous:{default}", "somebody", TimeSpan.FromSeconds(3));
        var waiting = client.Leases.AcquireAsync("ambiguous", s_long);
        await client.UntilQueuedAsync("ambiguous", 1);
        // When the TTL expires, the waiter sends a command to the suspended server. The command times out, but takes effect later.
        server.Server.Freeze();
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        await other.Database.StringSetAsync("ambiguous:clock", "", TimeSpan.FromSeconds(7));
        await Eventually.TrueAsync(async () => !await other.Database.KeyExistsAsync("ambiguous:clock"), "the check has timed out");
        server.Server.Thaw();

        var lease = await waiting.WaitAsync(s_bound);
        Assert.True(await client.Database.KeyTimeToLiveAsync("ambiguous:{default}") > s_long.HandoffTimeout);
        await lease.DisposeAsync();
        await NothingIsLeftAsync(client, "ambiguous");
    }

    [Fact]
    public async Task Client_that_ignores_the_queue_is_still_mutually_exclusive_with_waiters()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var ttl = TimeSpan.FromSeconds(4);
        for (var round = 0; round < 2; round++)
        {
            Assert.True(await client.Database.StringSetAsync("mixed:{default}", "somebody", ttl, When.NotExists));
            var waiting = Enumerable.Range(0, 3).Select(_ => client.Leases.AcquireAsync("mixed", s_long)).ToList();
            await client.UntilQueuedAsync("mixed", 3);
            Assert.DoesNotContain(waiting, w => w.IsCompleted);
            // The simple client lets its key expire in the first round. In the second round, it deletes the key without notifying the
            // waiters.
            if (round > 0)
            {
                Assert.True(await DeleteIfAsync(client, "mixed:{default}", "somebody"));
            }
            while (waiting.Count > 0)
            {
                var next = await Task.WhenAny(waiting).WaitAsync(s_bound);
                waiting.Remove(next);
                await using var lease = await next;
                Assert.True(waiting.TrueForAll(w => !w.IsCompleted));
                Assert.False(await client.Database.StringSetAsync("mixed:{default}", "somebody", ttl, When.NotExists));
                Assert.False(await DeleteIfAsync(client, "mixed:{default}", "somebody"));
                lease.ThrowIfLost();
            }
        }
        await NothingIsLeftAsync(client, "mixed");
    }

    private static async Task<bool> DeleteIfAsync(TestClient client, string key, string token)
        => (int)await client.Database.ScriptEvaluateAsync(
            "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0", [key], [token]) == 1;
}
