using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterStreamTests(ClusterFixture redis)
{
    [Fact]
    public async Task Two_instances_consume_partitions_across_shards_in_order_and_once()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("spread", 12);
        Assert.Equal(3, topic.Keys.Select(key => one.Deployment.PrimaryOf(key)).Distinct().Count());
        await using var first = ProgressGroup.Run(one, topic);
        await using var second = ProgressGroup.Run(other, topic);

        var sent = 0;
        // Appends events repeatedly, because the first consumer may handle all of them before the second one owns a partition.
        await Eventually.HoldsAsync(
            async () =>
            {
                await AppendAsync(10);
                Assert.True(first.Received.Count > 0 && second.Received.Count > 0);
            },
            "both consumers handle events", TimeSpan.FromSeconds(60));
        await AppendAsync(Math.Max(0, 300 - sent));

        await Eventually.HoldsAsync(() => one.AssertProgressAsync(topic, sent),
            "each event took effect exactly once, in order for each key", TimeSpan.FromSeconds(90));

        async Task AppendAsync(int count)
        {
            for (var i = 0; i < count; i++)
            {
                await one.PublishAsync(topic, new Numbered(sent++));
            }
        }
    }

    [Fact]
    public async Task Dead_letters_requeuing_and_trimming_work_on_a_cluster()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var letters = client.DeadLetters;
        var isBroken = true;
        foreach (var tag in Tags.OfAll(redis.Cluster))
        {
            var topic = Numbered.Topic($"letters:{tag}");
            isBroken = true;
            await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" }, (_, _) => isBroken
                ? throw new PermanentFailureException("broken") : Task.CompletedTask);
            await client.PublishAsync(topic, new Numbered(1));
            await Eventually.TrueAsync(async () => (await letters.ListAsync(topic.Key)).Items.Count == 1, "the event is a dead letter");
            isBroken = false;
            Assert.Equal(new(1, null), await letters.RequeueAllAsync(topic.Name));
            await group.ReceivedAsync(2);
            await Eventually.TrueAsync(async () => await client.Deployment.PrimaryOf(topic.Key).Database.PendingAsync(topic.Key, "g") == 0,
                "the event is handled");
            for (var number = 0; number < 150; number++)
            {
                await client.PublishAsync(topic, new Numbered(number));
            }
            await group.ReceivedAsync(152);
            await Eventually.TrueAsync(async () => await new StreamTrimmer(client.Deployment).TrimAsync(topic.Key, TimeSpan.Zero) > 0
                || await client.Deployment.PrimaryOf(topic.Key).Database.StreamLengthAsync(topic.Key) <= 100, "handled entries are trimmed");
        }
    }

    [Fact]
    public async Task Channels_reach_subscribers_on_any_node()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        foreach (var tag in Tags.OfAll(redis.Cluster))
        {
            var name = $"news:{tag}";
            var listener = new Listener();
            await using var subscription = await new TestChannel(other.Deployment, name).SubscribeAsync(listener);
            await new TestChannel(one.Deployment, name).BroadcastAsync(new Said("news"));
            await Eventually.TrueAsync(() => listener.Texts is ["news"], "the message is received");
        }
    }
}
