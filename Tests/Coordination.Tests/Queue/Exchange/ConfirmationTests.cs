using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>Tests consumer groups that wait until events are durable. Some tests suspend the replica.</summary>
public sealed class ConfirmationTests(ReplicaFixture redis) : IClassFixture<ReplicaFixture>, IAsyncLifetime
{
    private RedisProcess Replica => redis.Redis[redis.Redis.Topology.Replicas[0]];

    public async ValueTask InitializeAsync()
    {
        Replica.Thaw();
        await redis.Redis.WaitUntilCompleteAsync();
    }

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task Event_is_handled_only_after_it_is_replicated()
    {
        const int Events = 200;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var topic = Numbered.Topic("{durable-first}");
        var options = new ConsumerGroupOptions { Group = "g", MaxConcurrency = Events, Durability = Durability.Replica };
        await using var group = new RunningGroup<Numbered>(client, topic, options, writer: writer);
        await client.PublishAsync(topic, new Numbered(0));
        await group.AcknowledgedAsync(1);
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        Replica.Freeze();
        await client.PublishAsync(topic, Enumerable.Range(1, Events).Select(n => new Numbered(n)));
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync(topic.Key, "g") > 0, "the group has read events");
        await Eventually.TrueAsync(async () => (await client.Database.ExecuteAsync("CLIENT", "LIST")).ToString()
            .Contains(" cmd=wait ", StringComparison.Ordinal), "a confirmation waits for the replica");
        Assert.Single(group.Received);
        Replica.Thaw();

        await Eventually.TrueAsync(() => group.Received.Count == 1 + Events, "all events are handled");
        // Concurrent events share a script and a WAIT command.
        Assert.InRange(await client.CallsAsync("wait"), 1, 20);
    }

    [Fact]
    public async Task Event_that_is_not_yet_replicated_is_retried_without_counting_as_a_failure()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) });
        var topic = Numbered.Topic("{durable-later}");
        var options = new ConsumerGroupOptions
        {
            Group = "g",
            Durability = Durability.Replica,
            MaxDeliveries = 1,
            RetryDelay = TimeSpan.FromMilliseconds(50),
        };
        await using var group = new RunningGroup<Numbered>(client, topic, options, writer: writer);
        Replica.Freeze();
        await client.PublishAsync(topic, new Numbered(1));
        await Eventually.TrueAsync(() => group.Consumer.Findings.Any(), "the group reports the missing replica");
        Assert.Empty(group.Received);

        Replica.Thaw();

        await group.ReceivedAsync(1);
    }
}
