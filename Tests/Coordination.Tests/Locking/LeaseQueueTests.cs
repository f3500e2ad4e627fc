using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests the order of the waiters, and that the queue does not get stuck or leave keys behind.</summary>
public sealed class LeaseQueueTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(10) };

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Reassigning_a_free_lease_without_waiters_leaves_no_keys_in_Redis()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var script = new LeaseScript(client.Deployment);
        var giver = new LeaseWaiter("deserted", script.KeysOf("deserted", s_long), "giver", s_long, default);

        Assert.Equal(0, (long)await script.RunAsync("reassign", giver));

        await NothingIsLeftAsync(client, "deserted");
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public void Waiter_does_not_miss_a_notification_that_arrives_before_it_starts_waiting()
    {
        var waiter = new LeaseWaiter("woken", [], "owner", s_long, new Deadline(TimeProvider.System, s_bound));

        waiter.Wake();

        Assert.True(waiter.WaitAsync(s_bound, TimeProvider.System, CancellationToken.None).IsCompletedSuccessfully);
    }

    [Fact]
    [Trait("Speed", "Fast")]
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
    [Trait("Speed", "Fast")]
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
    [Trait("Speed", "Fast")]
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
    [Trait("Speed", "Fast")]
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
    [Trait("Speed", "Fast")]
    public async Task Waiter_that_retries_keeps_its_queue_position()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("again:{default}", "somebody", TimeSpan.FromMinutes(1));
        var first = await JoinAsync(client, "again", "first", s_bound);
        await JoinAsync(client, "again", "second", s_bound);

        var again = await JoinAsync(client, "again", "first", s_bound);

        Assert.Equal((0, 0), (first.QueuePosition, again.QueuePosition));
    }

    [Fact]
    [Trait("Speed", "Fast")]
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
    public async Task Waiter_that_retries_soon_does_not_shorten_the_expiry_of_the_wait_queue()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("kept:{default}", "somebody", TimeSpan.FromHours(2));
        await JoinAsync(client, "kept", "patient", TimeSpan.FromSeconds(1));

        await client.Database.KeyExpireAsync("kept:{default}", TimeSpan.FromMinutes(1));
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

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Frozen_waiter_is_skipped_after_a_timeout_and_rejoins_the_queue_on_resuming()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await client.Leases.AcquireAsync("frozen-waiter", s_long);
        await using var puppet = PuppetProcess.Start("queue", [redis.ConnectionString, "frozen-waiter", "3"]);
        await client.UntilQueuedAsync("frozen-waiter", 3);
        var next = other.Leases.AcquireAsync("frozen-waiter", s_long);
        await client.UntilQueuedAsync("frozen-waiter", 4);
        await FreezeAsync(puppet);

        await held.DisposeAsync();
        var lease = await next.WaitAsync(s_bound);

        puppet.Thaw();
        // The resumed waiter has lost its turn. It checks the queue, and the other waiters in its process join the queue again.
        await client.UntilQueuedAsync("frozen-waiter", 3);
        await lease.DisposeAsync();
        await puppet.WaitForOutputAsync("holding");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Lease_recovers_in_bounded_time_when_its_holder_and_waiters_die_together()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var puppet = PuppetProcess.Start("queue", [redis.ConnectionString, "all-dead", "10"]);
        await puppet.WaitForOutputAsync("holding");
        await client.UntilQueuedAsync("all-dead", 9);
        var next = client.Leases.AcquireAsync("all-dead", s_long);
        await client.UntilQueuedAsync("all-dead", 10);

        puppet.Kill();
        await using var lease = await next.WaitAsync(s_bound);

        lease.ThrowIfLost();
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Waiter_does_not_wait_for_the_TTL_of_a_holder_that_is_already_gone()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await client.Leases.AcquireAsync("mixed", s_long);
        await using var puppet = PuppetProcess.Start("lease", [redis.ConnectionString, "mixed", "1000"]);
        await client.UntilQueuedAsync("mixed", 1);
        var next = client.Leases.AcquireAsync("mixed", s_long with { Ttl = TimeSpan.FromSeconds(2) });
        await client.UntilQueuedAsync("mixed", 2);

        await held.DisposeAsync();
        await puppet.WaitForOutputAsync("holding");
        puppet.Kill();
        await using var lease = await next.WaitAsync(s_bound);

        lease.ThrowIfLost();
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Queue_recovers_when_a_holder_dies_after_handing_off_to_a_dead_waiter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("two-dead:{default}", "somebody");
        await using var puppet = PuppetProcess.Start("queue", [redis.ConnectionString, "two-dead", "2"]);
        await client.UntilQueuedAsync("two-dead", 2);
        var next = client.Leases.AcquireAsync("two-dead", s_long);
        await client.UntilQueuedAsync("two-dead", 3);
        puppet.Kill();
        await client.Database.KeyDeleteAsync("two-dead:{default}");

        // This client hands the lease to the first waiter, and then disconnects.
        await using (var passer = await TestClient.ConnectAsync(redis.ConnectionString))
        {
            Assert.Null(await passer.Leases.TryAcquireAsync("two-dead", s_long with { WaitTimeout = TimeSpan.Zero }));
        }

        await using var lease = await next.WaitAsync(s_bound);
        lease.ThrowIfLost();
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Cancellation_during_a_handoff_leaves_no_keys()
    {
        await using var holder = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var served = 0;
        for (var i = 0; i < 400; i++)
        {
            var held = await holder.Leases.AcquireAsync("cancel-race", s_long);
            using var cancellation = new CancellationTokenSource();
            var racing = client.Leases.AcquireAsync("cancel-race", s_long, cancellation.Token);
            var behind = client.Leases.AcquireAsync("cancel-race", s_long);
            await holder.UntilQueuedAsync("cancel-race", 2);

            var releasing = held.DisposeAsync().AsTask();
            // Cancels the call at different times, from before the hand-off to well after it.
            var clock = Stopwatch.StartNew();
            SpinWait.SpinUntil(() => clock.Elapsed.TotalMilliseconds > i * 0.01);
            await cancellation.CancelAsync();
            try
            {
                await (await racing).DisposeAsync();
                served++;
            }
            catch (OperationCanceledException)
            {
                // The call may either succeed or be cancelled.
            }
            await releasing;
            // The next waiter must acquire the lease immediately. The test would exceed its time limit if each round took a hand-off
            // timeout.
            await (await behind.WaitAsync(s_bound)).DisposeAsync();
        }
        Assert.InRange(served, 1, 399);
        await NothingIsLeftAsync(client, "cancel-race");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Timeouts_during_a_handoff_leave_no_keys()
    {
        await using var holder = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        for (var i = 0; i < 100; i++)
        {
            var held = await holder.Leases.AcquireAsync("timeout-race", s_long);
            var racing = client.Leases.TryAcquireAsync("timeout-race", s_long with { WaitTimeout = TimeSpan.FromMilliseconds(10) });
            var clock = Stopwatch.StartNew();
            SpinWait.SpinUntil(() => clock.Elapsed.TotalMilliseconds > 8 + (i % 20 * 0.25));
            await held.DisposeAsync();
            if (await racing is { } lease)
            {
                await lease.DisposeAsync();
            }
        }
        await NothingIsLeftAsync(client, "timeout-race");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Fifty_contenders_in_two_processes_get_exclusive_and_fair_access()
    {
        const int Contenders = 50;
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var wins = new int[Contenders];
        var inside = 0;
        var count = 0;
        using var enough = new CancellationTokenSource();
        var last = 0L;

        await Task.WhenAll(Enumerable.Range(0, Contenders).Select(async i =>
        {
            while (!enough.IsCancellationRequested)
            {
                await using var lease = await (i % 2 == 0 ? one : other).Leases.AcquireAsync("contended50", s_long);
                Assert.Equal(1, Interlocked.Increment(ref inside));
                Assert.True(lease.FencingToken > last);
                last = lease.FencingToken;
                // Deliberately not atomic, because the lease must protect the counter.
                count++;
                wins[i]++;
                if (count == Contenders * 20)
                {
                    await enough.CancelAsync();
                }
                Interlocked.Decrement(ref inside);
            }
        }));

        Assert.Equal(count, wins.Sum());
        Assert.True(wins.Max() <= 1.5 * wins.Min(), $"{wins.Min()} to {wins.Max()} wins");
        await NothingIsLeftAsync(one, "contended50");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Client_that_takes_the_lease_during_a_handoff_only_delays_the_waiters()
    {
        await using var holder = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await holder.Leases.AcquireAsync("stolen", s_long);
        await using var puppet = PuppetProcess.Start("queue", [redis.ConnectionString, "stolen", "1"]);
        await holder.UntilQueuedAsync("stolen", 1);
        var waiting = client.Leases.AcquireAsync("stolen", s_long);
        await holder.UntilQueuedAsync("stolen", 2);
        await FreezeAsync(puppet);
        await held.DisposeAsync();
        Assert.StartsWith("*", (await client.Database.SortedSetRangeByRankAsync("stolen:{default}:queue", 0, 0)).Single(),
            StringComparison.Ordinal);
        // Simulates another client that acquires the lease just after the hand-off has timed out.
        await client.Database.StringSetAsync("stolen:{default}", "somebody", TimeSpan.FromSeconds(3));

        await using var lease = await waiting.WaitAsync(s_bound);
        lease.ThrowIfLost();
    }

    private static async Task<bool> DeleteIfAsync(TestClient client, string key, string token)
        => (int)await client.Database.ScriptEvaluateAsync(
            "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0", [key], [token]) == 1;

    /// <summary>
    /// Suspends a process and waits until all its threads have stopped, which may happen slightly after the signal was sent.
    /// </summary>
    private static Task FreezeAsync(ServiceProcess process)
    {
        Requires.Linux();
        process.Freeze();
        return Eventually.TrueAsync(
            () => Array.TrueForAll(
                Directory.GetDirectories($"/proc/{process.ProcessId}/task"),
                thread => File.ReadAllText(Path.Combine(thread, "stat")).Contains(") T ", StringComparison.Ordinal)),
            "the process is suspended");
    }

    private static Task NothingIsLeftAsync(TestClient client, string resource)
        => Eventually.TrueAsync(
            async () => !await client.Database.KeyExistsAsync(LeaseKeys.Of(resource).Lease)
                && !await client.Database.KeyExistsAsync(LeaseKeys.Of(resource).Queue),
            "the lease is released and the queue is deleted");

    private static async Task<AcquireReply> JoinAsync(TestClient client, string name, string owner, TimeSpan handoffTimeout)
    {
        var keys = LeaseKeys.Of(name);
        return AcquireReply.Read(await client.Deployment.EvaluateAsync(RedisScript.Load<LeaseScript>("lease"),
            [keys.Lease, keys.Queue, keys.Fence], ["acquire", owner, (long)handoffTimeout.TotalMilliseconds, 60_000]));
    }
}
