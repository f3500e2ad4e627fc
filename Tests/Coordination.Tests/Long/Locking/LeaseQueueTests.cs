using System.Diagnostics;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Long.Locking;

/// <summary>Tests the order of the waiters, and that the queue does not get stuck or leave keys behind.</summary>
public sealed class LeaseQueueTests(RedisFixture redis) : LeaseQueueTestBase, IClassFixture<RedisFixture>
{
    [Fact]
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

    /// <summary>
    /// Suspends a process and waits until all its threads have stopped, which may happen slightly after the signal was sent.
    /// </summary>
    private static Task FreezeAsync(ServiceProcess process)
    {
        process.Freeze();
        return Eventually.TrueAsync(
            () => Array.TrueForAll(
                Directory.GetDirectories($"/proc/{process.ProcessId}/task"),
                thread => File.ReadAllText(Path.Combine(thread, "stat")).Contains(") T ", StringComparison.Ordinal)),
            "the process is suspended");
    }
}
