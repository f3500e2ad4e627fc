using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Complements <see cref="ConsumerGroupDeliveryCases"/> with the cases that need real time to pass.</summary>
public abstract class ConsumerGroupDeliveryTimingCases(IRedisFixture redis)
{
    [Fact]
    public async Task Idle_group_leaves_no_queue_behind()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{leaving}").With(events =>
        {
            events.FairnessKey = numbered => $"{numbered.Number % 3}";
            events.OrderingKey = numbered => $"{numbered.Number % 10}";
        });
        await client.PublishAsync(topic, Enumerable.Range(0, 100).Select(number => new Numbered(number)));

        await using var group = new RunningGroup<Numbered>(
            client, topic, new() { Group = "g", MaxKeyRate = 1000, RetryDelay = TimeSpan.FromMilliseconds(1) },
            (message, _) => message.DeliveryCount == 1 ? throw new IOException() : Task.CompletedTask);

        await group.AcknowledgedAsync(100);
        foreach (var key in StreamKeys.QueueOf(topic.Key, "g")[2..])
        {
            await Eventually.TrueAsync(async () => !await client.Database.KeyExistsAsync(key), $"{key} is deleted");
        }
    }
}

public sealed class ConsumerGroupDeliveryTimingTests(RedisFixture redis)
    : ConsumerGroupDeliveryTimingCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ClusterConsumerGroupDeliveryTimingTests(ClusterFixture redis) : ConsumerGroupDeliveryTimingCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelConsumerGroupDeliveryTimingTests(SentinelFixture redis) : ConsumerGroupDeliveryTimingCases(redis);
