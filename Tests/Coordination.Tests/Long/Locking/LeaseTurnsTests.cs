using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Long.Locking;

/// <summary>Tests leases that a process hands to one of its own waiters before it notifies the server.</summary>
public sealed class LeaseTurnsTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(10) };

    [Fact]
    public async Task Lease_passed_within_a_process_skips_a_cancelled_waiter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        for (var i = 0; i < 200; i++)
        {
            var held = await client.Leases.AcquireAsync("turn-cancelled", s_long);
            using var cancellation = new CancellationTokenSource();
            var racing = client.Leases.AcquireAsync("turn-cancelled", s_long, cancellation.Token);
            var behind = client.Leases.AcquireAsync("turn-cancelled", s_long);
            await client.UntilQueuedAsync("turn-cancelled", 2);
            var cancelling = Task.Run(cancellation.CancelAsync);
            await held.DisposeAsync();
            try
            {
                await (await racing).DisposeAsync();
            }
            catch (OperationCanceledException)
            {
                // The call may either succeed or be cancelled.
            }
            await cancelling;
            await (await behind.WaitAsync(s_bound)).DisposeAsync();
        }
        await Eventually.TrueAsync(
            async () => !await client.Database.KeyExistsAsync("turn-cancelled:{default}") && await client.QueuedAsync("turn-cancelled") == 0,
            "no keys are left");
    }

    [Fact]
    public async Task Lease_expires_when_a_process_dies_right_after_passing_it_to_a_local_waiter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var puppet = PuppetProcess.Start("queue", [redis.ConnectionString, "turn-dead", "3"]);
        await puppet.WaitForOutputAsync("holding");
        var next = client.Leases.AcquireAsync("turn-dead", s_long);
        await Eventually.TrueAsync(async () => await client.QueuedAsync("turn-dead") >= 1, "the waiter is in the queue");
        puppet.Kill();
        await using var lease = await next.WaitAsync(s_bound);
        lease.ThrowIfLost();
    }
}
