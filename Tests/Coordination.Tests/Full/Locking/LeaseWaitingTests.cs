using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.Locking;

public sealed class LeaseWaitingTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(10) };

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
    public async Task Timeout_can_be_passed_as_a_parameter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var held = await client.Leases.AcquireAsync("parameter", TimeSpan.Zero);
        Assert.Null(await client.Leases.TryAcquireAsync("parameter", TimeSpan.FromMilliseconds(100)));
        var thrown = await Assert.ThrowsAsync<LeaseNotAcquiredException>(
            () => client.Leases.AcquireAsync("parameter", TimeSpan.FromMilliseconds(200)));
        Assert.Contains("0.2 s", thrown.Message, StringComparison.Ordinal);
    }
}
