using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public abstract class ConsumerGroupDeliveryCases(IRedisFixture redis)
{
    [Fact]
    public async Task Group_receives_events_published_before_and_after_its_creation()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{early}", 0, 250);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{early}"), new() { Group = "g" });
        await group.ReceivedAsync(250);

        await client.AppendNumbersAsync("{early}", 250, 250);

        await group.ReceivedAsync(500);
        Assert.Equal(Enumerable.Range(0, 500), group.Received.Numbers());
        await group.AcknowledgedAsync(500);
        Assert.Equal(0, await client.Database.PendingAsync("{early}", "g"));
    }

    [Fact]
    public async Task Group_may_start_before_the_stream_exists()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{first-entry}"),
            new() { Group = "g" });
        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync("{first-entry}"), "the group is created");

        await client.AppendNumbersAsync("{first-entry}", 1, 1);

        await group.ReceivedAsync(1);
    }

    [Fact]
    public async Task Instances_of_a_group_share_the_events_and_each_group_receives_all_events()
    {
        const int Events = 400;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{shared}");
        // Each instance waits until both have events, so that a fast one cannot handle all of them alone.
        var both = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var one = new RunningGroup<Numbered>(client, topic, new() { Group = "g", BatchSize = 10 },
            WhenBothWorkAsync);
        await using var two = new RunningGroup<Numbered>(client, topic, new() { Group = "g", BatchSize = 10 },
            WhenBothWorkAsync);
        await using var other = new RunningGroup<Numbered>(client, topic, new() { Group = "other" });
        await client.AppendNumbersAsync("{shared}", 0, Events);
        await Eventually.TrueAsync(() => one.Received.Count > 0 && two.Received.Count > 0, "both instances are handling events");

        both.SetResult();

        await Eventually.TrueAsync(() => one.Received.Count + two.Received.Count >= Events && other.Received.Count >= Events,
            "all events are handled");
        Assert.Equal(Enumerable.Range(0, Events), one.Received.Concat(two.Received).Numbers());
        Assert.Equal(Enumerable.Range(0, Events), other.Received.Numbers());

        Task WhenBothWorkAsync(Delivered<Numbered> message, CancellationToken cancellationToken) => both.Task.WaitAsync(cancellationToken);
    }
}

[Trait("Speed", "Fast")]
public sealed class ConsumerGroupDeliveryTests(RedisFixture redis) : ConsumerGroupDeliveryCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ClusterConsumerGroupDeliveryTests(ClusterFixture redis) : ConsumerGroupDeliveryCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelConsumerGroupDeliveryTests(SentinelFixture redis) : ConsumerGroupDeliveryCases(redis);
