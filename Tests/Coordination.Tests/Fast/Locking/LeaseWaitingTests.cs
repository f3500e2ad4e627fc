using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Fast.Locking;

public sealed class LeaseWaitingTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(10) };

    [Fact]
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
    public async Task Infinite_wait_lasts_until_the_lease_is_free()
    {
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        await client.Database.StringSetAsync("endless:{default}", "somebody");
        var waiting = client.Leases.AcquireAsync("endless", Timeout.InfiniteTimeSpan);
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
    public async Task Acquire_sends_nothing_when_its_token_is_already_cancelled()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => client.Leases.AcquireAsync("never", s_long, new CancellationToken(canceled: true)));
        Assert.False(await client.Database.KeyExistsAsync("never:{default}:fence"));
    }
}
