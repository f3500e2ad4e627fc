using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>Tests ordered delivery. The partition key of a number is its last digit.</summary>
public abstract class ConsumerGroupOrderCases(IRedisFixture redis) : ConsumerGroupOrderTestBase
{
    [Fact]
    public async Task Failing_event_blocks_only_its_own_ordering_key_until_it_succeeds()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(Ordered("{held-up}"), Enumerable.Range(0, 200).Select(n => new Numbered(n)));
        var healed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var handled = new ConcurrentQueue<int>();
        await using var group = new RunningGroup<Numbered>(client, Ordered("{held-up}"), Options(), (message, _) =>
        {
            if (message.Value.Number == 3 && !healed.Task.IsCompleted)
            {
                throw new InvalidOperationException("not yet");
            }
            handled.Enqueue(message.Value.Number);
            return Task.CompletedTask;
        });
        await Eventually.TrueAsync(() => handled.Count == 180, "the other keys are handled");
        Assert.DoesNotContain(handled, n => n % 10 == 3);
        // The failing event is retried while the other keys make progress.
        await Eventually.TrueAsync(() => group.Received.Count(m => m.Value.Number == 3) >= 3, "the failing event is retried");

        healed.SetResult();

        await Eventually.TrueAsync(() => handled.Count == 200, "later events with the same key are handled");
        Assert.Equal(Enumerable.Range(0, 20).Select(i => (10 * i) + 3), handled.Where(n => n % 10 == 3));
    }

    [Fact]
    public async Task Moving_an_event_to_the_dead_letters_unblocks_its_ordering_key()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StreamAddAsync("{poisoned-key}", [new("schema_version", 1), new("number", "x")]);
        await client.PublishAsync(Ordered("{poisoned-key}"), [new Numbered(5), new Numbered(15)]);
        await using var group = new RunningGroup<Numbered>(client, Ordered("{poisoned-key}"), Options(o => o.MaxDeliveries = 2),
            (message, _) => message.Value.Number == 5 ? throw new InvalidOperationException("always")
            : Task.CompletedTask);

        await group.DeadLetteredAsync(2);
        Assert.Equal(2, await client.Database.StreamLengthAsync("{poisoned-key}:dead"));
        await group.AcknowledgedAsync(1);
        Assert.Equal(0, await client.Database.PendingAsync("{poisoned-key}", "g"));
        Assert.Equal([5, 5, 15], group.Received.Select(m => m.Value.Number));
    }

    [Fact]
    public async Task Event_is_not_published_when_its_OrderingKey_function_throws()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{no-key}").With(events => events.OrderingKey = _ => throw new FormatException());

        await Assert.ThrowsAsync<FormatException>(() => client.PublishAsync(topic, new Numbered(1)));

        Assert.False(await client.Database.KeyExistsAsync(topic.Key));
    }

    [Fact]
    public async Task Events_behind_a_running_one_wait_in_Redis()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(Ordered("{full}"), Enumerable.Range(0, 500).Select(n => new Numbered(10 * n)));
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var group = new RunningGroup<Numbered>(client, Ordered("{full}"),
            Options(), async (_, _) =>
        {
            await gate.Task;
        });
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{full}", "g") == 500, "all events are sorted");
        Assert.Equal(1, await client.Database.PendingOfAsync("{full}", "g", group.Name));
        gate.SetResult();

        await group.ReceivedAsync(500);
        AssertOrdered(group, 500);
    }

    [Fact]
    public async Task Pending_events_keep_their_order_after_a_consumer_restart()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(Ordered("{second-life}"), Enumerable.Range(0, 100).Select(n => new Numbered(n)));
        await using (var first = new RunningGroup<Numbered>(
            client, Ordered("{second-life}"), Options(o => o.DrainTimeout = TimeSpan.Zero),
            (_, token) => Task.Delay(Timeout.Infinite, token)))
        {
            await first.ReceivedAsync(5);
        }
        await using var group = new RunningGroup<Numbered>(client, Ordered("{second-life}"), Options());

        await group.ReceivedAsync(100);
        AssertOrdered(group, 100);
    }
}

[Trait("Speed", "Fast")]
public sealed class ConsumerGroupOrderTests(RedisFixture redis) : ConsumerGroupOrderCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ClusterConsumerGroupOrderTests(ClusterFixture redis) : ConsumerGroupOrderCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelConsumerGroupOrderTests(SentinelFixture redis) : ConsumerGroupOrderCases(redis);
