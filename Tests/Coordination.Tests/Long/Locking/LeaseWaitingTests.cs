using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Long.Locking;

public sealed class LeaseWaitingTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(10) };

    [Fact]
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
