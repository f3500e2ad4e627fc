using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Locking;

public sealed class LeaseWaitingTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(10) };

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Waiter_is_woken_by_the_release()
    {
        await using var holder = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var waiter = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await holder.Leases.AcquireAsync("woken", s_long);
        var waiting = waiter.Leases.AcquireAsync("woken", s_long);
        await holder.UntilQueuedAsync("woken", 1);

        await held.DisposeAsync();
        await using var next = await waiting.WaitAsync(TimeSpan.FromSeconds(30));

        Assert.True(next.FencingToken > held.FencingToken);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task TryAcquire_without_a_timeout_tries_once()
    {
        // If the clock were stopped, no wait would ever end.
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, new FakeTimeProvider());
        foreach (var leases in (ILeaseProvider[])[client.Leases, client.SharedLeases.Exclusive, client.Semaphores.WithPermits(1)])
        {
            await using var held = await leases.AcquireAsync("once");
            Assert.Null(await leases.TryAcquireAsync("once").WaitAsync(Eventually.DefaultBound));
            Assert.Null(await leases.TryAcquireAsync("once", new LeaseOptions { Ttl = TimeSpan.FromMinutes(1) })
                .WaitAsync(Eventually.DefaultBound));
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Infinite_wait_lasts_until_the_lease_is_free()
    {
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        await client.Database.StringSetAsync("endless:{default}", "somebody");
        var waiting = client.Leases.AcquireAsync("endless", new() { WaitTimeout = Timeout.InfiniteTimeSpan });
        await client.UntilQueuedAsync("endless", 1);
        clock.Advance(TimeSpan.FromDays(400));
        Assert.False(waiting.IsCompleted);

        await client.Database.KeyDeleteAsync("endless:{default}");
        await Eventually.TrueAsync(() =>
        {
            clock.Advance(TimeSpan.FromMinutes(1));
            return waiting.IsCompleted;
        }, "the waiter retries");
        await using var lease = await waiting;
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Wait_timeout_uses_the_injected_clock()
    {
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        // The key has no TTL, so only the timeout can end the wait.
        await client.Database.StringSetAsync("clocked-wait:{default}", "somebody");
        var waiting = client.Leases.TryAcquireAsync("clocked-wait", new LeaseOptions { WaitTimeout = TimeSpan.FromHours(20) });
        await client.UntilQueuedAsync("clocked-wait", 1);
        clock.Advance(TimeSpan.FromHours(19));
        Assert.False(waiting.IsCompleted);

        await Eventually.TrueAsync(
            () =>
            {
                clock.Advance(TimeSpan.FromMinutes(30));
                return waiting.IsCompleted;
            },
            "the wait ends");
        Assert.Null(await waiting);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Cancelled_waiter_leaves_no_key_or_queue_entry()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await client.Leases.AcquireAsync("cancelled", s_long);
        using var cancellation = new CancellationTokenSource();
        var waiting = client.Leases.AcquireAsync("cancelled", s_long, cancellation.Token);
        await client.UntilQueuedAsync("cancelled", 1);

        await cancellation.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting);
        await held.DisposeAsync();

        Assert.False(await client.Database.KeyExistsAsync("cancelled:{default}"));
        await client.UntilQueuedAsync("cancelled", 0);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Acquire_sends_nothing_when_its_token_is_already_cancelled()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => client.Leases.AcquireAsync("never", s_long, new CancellationToken(canceled: true)));
        Assert.False(await client.Database.KeyExistsAsync("never:{default}:fence"));
    }

    [Fact]
    public async Task Waiter_that_misses_the_release_message_gets_the_lease_after_the_TTL()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("silent:{default}", "somebody", TimeSpan.FromSeconds(5));
        var waiting = client.Leases.AcquireAsync("silent", s_long);
        await client.UntilQueuedAsync("silent", 1);

        await client.Database.KeyDeleteAsync("silent:{default}");

        await using var lease = await waiting.WaitAsync(TimeSpan.FromSeconds(30));
        lease.ThrowIfLost();
    }

    [Fact]
    public async Task Waiter_gets_the_lease_of_a_process_that_was_killed()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var puppet = PuppetProcess.Start("lease", [redis.ConnectionString, "orphaned", "5000"]);
        await puppet.WaitForOutputAsync("holding");
        var waiting = client.Leases.AcquireAsync("orphaned", s_long);
        await client.UntilQueuedAsync("orphaned", 1);
        Assert.False(waiting.IsCompleted);

        puppet.Kill();

        await using var lease = await waiting.WaitAsync(TimeSpan.FromSeconds(30));
        lease.ThrowIfLost();
    }

    [Fact]
    public async Task After_the_wait_timeout_TryAcquire_returns_null_and_Acquire_throws()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var held = await client.Leases.AcquireAsync("timeout", s_long);
        var shortly = s_long with { WaitTimeout = TimeSpan.FromMilliseconds(200) };

        Assert.Null(await client.Leases.TryAcquireAsync("timeout", shortly));
        var thrown = await Assert.ThrowsAsync<LeaseNotAcquiredException>(() => client.Leases.AcquireAsync("timeout", shortly));
        Assert.Equal("timeout", thrown.Resource);
        Assert.Contains("0.2 s. This process holds it.", thrown.Message, StringComparison.Ordinal);
        held.ThrowIfLost();

        // A key without an expiry is not a lease, so the wait would never end.
        await client.Database.StringSetAsync("data:{default}", 1);
        thrown = await Assert.ThrowsAsync<LeaseNotAcquiredException>(() => client.Leases.AcquireAsync("data", shortly));
        Assert.Contains("never expires", thrown.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Exception_names_the_timeout_of_the_wait()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var held = await client.Leases.AcquireAsync("timed");
        Assert.Null(await client.Leases.TryAcquireAsync("timed", new() { WaitTimeout = TimeSpan.FromMilliseconds(100) }));
        var thrown = await Assert.ThrowsAsync<LeaseNotAcquiredException>(
            () => client.Leases.AcquireAsync("timed", new() { WaitTimeout = TimeSpan.FromMilliseconds(200) }));
        Assert.Contains("0.2 s", thrown.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Waiters_that_share_a_connection_do_not_unsubscribe_each_other()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // If a waiter lost its subscription, it would wait for the whole TTL, and the test would time out.
        await Task.WhenAll(Enumerable.Range(0, 3).Select(async _ =>
        {
            for (var round = 0; round < 300; round++)
            {
                await using var lease = await client.Leases.AcquireAsync("come-and-go", s_long);
            }
        })).WaitAsync(s_long.Ttl / 2);
    }

    [Theory]
    [Trait("Speed", "Long")]
    [InlineData("cancelled-early:free", false)]
    [InlineData("cancelled-early:held", true)]
    public async Task Cancellation_at_any_moment_leaves_nothing_behind(string resource, bool held)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        if (held)
        {
            await client.Database.StringSetAsync(LeaseKeys.Of(resource).Lease, "somebody");
        }
        for (var i = 0; i < 300; i++)
        {
            using var cancellation = new CancellationTokenSource();
            var acquiring = client.Leases.AcquireAsync(resource, s_long, cancellation.Token);
            Thread.SpinWait(i * 400);
            await cancellation.CancelAsync();
            try
            {
                await (await acquiring).DisposeAsync();
            }
            catch (OperationCanceledException)
            {
                // The call may either succeed or be cancelled, but must not leave a key or a queue entry behind.
            }
        }
        await Eventually.TrueAsync(async () => held || !await client.Database.KeyExistsAsync(LeaseKeys.Of(resource).Lease), "the key is deleted");
        await client.UntilQueuedAsync(resource, 0);
        if (held)
        {
            Assert.Equal("somebody", await client.Database.StringGetAsync(LeaseKeys.Of(resource).Lease));
        }
    }
}
