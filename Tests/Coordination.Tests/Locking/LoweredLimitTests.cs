using AspireRedis.Harness;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests semaphores and concurrency limits whose number of permits is lowered while callers wait.</summary>
public sealed class LoweredLimitTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly LeaseOptions s_patient = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(5) };

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Lowered_limit_holds_although_the_queue_never_empties(bool isSemaphore)
    {
        const int OldLimit = 10;
        const int NewLimit = 2;

        // These calls take 2.5 s. A former holder checks its hand-offs after 1 s.
        const int CallsPerLimit = 100;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var gate = new Lock();
        var (started, oldCalls, running, mostWithOld) = (0, 0, 0, 0);
        List<int> runningWithNew = [];

        await Task.WhenAll(Enumerable.Range(0, 3 * OldLimit).Select(_ => KeepCallingAsync()));

        Assert.InRange(mostWithOld, NewLimit + 1, OldLimit);
        Assert.Equal(NewLimit, runningWithNew.Max());

        async Task KeepCallingAsync()
        {
            while (true)
            {
                int limit;
                bool followsOldCalls;
                lock (gate)
                {
                    if (runningWithNew.Count >= CallsPerLimit)
                    {
                        return;
                    }

                    limit = ++started <= CallsPerLimit ? OldLimit : NewLimit;
                    oldCalls += limit == OldLimit ? 1 : 0;
                    followsOldCalls = oldCalls == 0;
                }

                await CallAsync(client, isSemaphore, limit, () => WorkAsync(followsOldCalls));
                lock (gate)
                {
                    oldCalls -= limit == OldLimit ? 1 : 0;
                }
            }
        }

        async Task WorkAsync(bool followsOldCalls)
        {
            lock (gate)
            {
                mostWithOld = Math.Max(mostWithOld, ++running);
                if (followsOldCalls)
                {
                    runningWithNew.Add(running);
                }
            }

            // This is the call to the supplier.
            await Task.Delay(50);
            lock (gate)
            {
                running--;
            }
        }
    }

    [Fact]
    public async Task Waiter_behind_a_frozen_one_gets_more_permits_than_that_one_has_lost()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var script = new LeaseScript(client.Deployment, "concurrency", null, limit: 3);
        await using var permits = new LeaseQueue(script, TimeProvider.System, new LeaseTelemetry("test", NullLogger.Instance));
        var queue = script.KeysOf("weighted", s_patient)[2];
        await using var staying = await permits.AcquireAsync("weighted", s_patient);
        var leaving = await permits.AcquireAsync("weighted", s_patient with { Weight = 2 });

        // A frozen instance keeps its subscription, but never confirms.
        var frozen = $"{Guid.NewGuid():N}";
        await client.Connection.GetSubscriber().SubscribeAsync(RedisChannel.Literal($"lease-wake:{frozen}"), (_, _) => { });
        await client.Database.ListRightPushAsync(queue, $"1:{frozen}.1");
        var waiting = permits.AcquireAsync("weighted", s_patient with { Weight = 2 });
        await Eventually.TrueAsync(async () => await client.Database.ListLengthAsync(queue) == 2, "both wait");

        await leaving.DisposeAsync();

        await using var next = await waiting.WaitAsync(Eventually.DefaultBound);
        Assert.True(next.IsHeld);
    }

    private static async Task CallAsync(TestClient client, bool isSemaphore, int limit, Func<Task> workAsync)
    {
        if (isSemaphore)
        {
            await using var permit = await client.Semaphores.WithPermits(limit).AcquireAsync("supplier", s_patient);
            await workAsync();
            return;
        }

        var concurrency = new ConcurrencyLimit { Policy = "supplier", PermitLimit = limit, QueueLimit = 1 }.Patient();
        await using var limiter = client.Limiters.Create(concurrency, "");
        using var lease = await limiter.AcquireAsync();
        Assert.True(lease.IsAcquired);
        await workAsync();
    }
}
