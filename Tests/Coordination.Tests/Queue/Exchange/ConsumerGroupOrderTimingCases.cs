using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>Complements <see cref="ConsumerGroupOrderCases"/> with the cases that need real time to pass.</summary>
public abstract class ConsumerGroupOrderTimingCases(IRedisFixture redis) : ConsumerGroupOrderTestBase
{
    [Fact]
    public async Task Events_run_in_sequence_per_ordering_key_and_in_parallel_across_keys()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(Ordered("{lanes}"), Enumerable.Range(0, 400).Select(n => new Numbered(n)));
        var running = new ConcurrentDictionary<int, int>();
        var overlaps = 0;
        var parallel = 0;
        await using var group = new RunningGroup<Numbered>(client, Ordered("{lanes}"), Options(), async (message, _) =>
        {
            var key = message.Value.Number % 10;
            if (running.AddOrUpdate(key, 1, (_, n) => n + 1) > 1)
            {
                Interlocked.Increment(ref overlaps);
            }
            InterlockedMax(ref parallel, running.Values.Count(n => n > 0));
            await Task.Delay(1, CancellationToken.None);
            running.AddOrUpdate(key, 0, (_, n) => n - 1);
        });

        await Eventually.TrueAsync(async () => group.Received.Count >= 400 && await client.Database.PendingAsync("{lanes}", "g") == 0,
            "all events are handled");

        Assert.Equal(0, overlaps);
        Assert.True(parallel > 1, "the keys were not handled in parallel");
        AssertOrdered(group, 400);
    }

    private static void InterlockedMax(ref int target, int value)
    {
        for (int seen; (seen = Volatile.Read(ref target)) < value && Interlocked.CompareExchange(ref target, value, seen) != seen;)
        {
        }
    }
}

public sealed class ConsumerGroupOrderTimingTests(RedisFixture redis)
    : ConsumerGroupOrderTimingCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ClusterConsumerGroupOrderTimingTests(ClusterFixture redis) : ConsumerGroupOrderTimingCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelConsumerGroupOrderTimingTests(SentinelFixture redis) : ConsumerGroupOrderTimingCases(redis);
