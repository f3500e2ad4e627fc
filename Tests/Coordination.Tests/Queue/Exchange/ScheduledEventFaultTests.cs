using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

public sealed class ScheduledEventFaultTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    /// <summary>Disconnects the consumer before one of its commands. The consumer needs three scripts to publish all events.</summary>
    [Theory]
    [InlineData(4)]
    [InlineData(5)]
    [InlineData(6)]
    [InlineData(7)]
    public async Task Scheduled_event_arrives_once_even_if_a_consumer_dies_while_publishing_it(int commands)
    {
        var topic = Numbered.Topic($"{{dying-{commands}}}");
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await Task.WhenAll(Enumerable.Range(0, 250).Select(
            n => client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(n), TimeSpan.Zero, $"event-{n}"))));
        using var proxy = new FaultyProxy(redis.ConnectionString);
        proxy.CrashAfter(commands, topic.Key);
        await using var dying = await TestClient.ConnectAsync(proxy.ConnectionString);
        await using var victim = new RunningGroup<Numbered>(dying, topic, new() { Group = "victim" });
        await proxy.Crashed.WaitAsync(TimeSpan.FromSeconds(30));

        await using var survivor = new RunningGroup<Numbered>(client, topic, new() { Group = "survivor" });

        await survivor.ReceivedAsync(250);
        Assert.Equal(Enumerable.Range(0, 250), survivor.Received.Numbers());
        Assert.Equal(250, await client.Database.StreamLengthAsync(topic.Key));
    }

    [Fact]
    public async Task Queue_wakes_its_consumer_for_a_new_event_and_for_an_earlier_timer()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{woken}");
        await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(0), TimeSpan.FromHours(1), "later"));
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });

        // The first wake-up follows the subscription.
        await group.Woken.WaitAsync(1);
        await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(1), TimeSpan.FromMilliseconds(50), "earlier"));
        await group.Woken.WaitAsync(2);
        await group.AcknowledgedAsync(1);
        await client.PublishAsync(topic, new Numbered(2));
        await group.Woken.WaitAsync(3);
    }
}
