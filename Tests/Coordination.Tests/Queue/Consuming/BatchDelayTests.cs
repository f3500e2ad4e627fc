using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class BatchDelayTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Consumer_delays_its_next_read_only_after_a_partial_batch(int partitions)
    {
        const int Backlog = 55;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic($"delay-{partitions}", partitions).With(events => events.PartitionKey = _ => "key");
        var stream = topic.KeyOf("key");
        await client.PublishAsync(topic, Enumerable.Range(0, Backlog).Select(n => new Numbered(n)));
        await using var group = new RunningGroup<Numbered>(
            client, topic, new() { Group = "g", BatchSize = 10, BatchDelay = TimeSpan.FromMinutes(1) });
        await Eventually.TrueAsync(
            async () => group.Received.Count == Backlog && await client.Database.PendingAsync(stream, "g") == 0, "the backlog is handled");

        await client.PublishAsync(topic, new Numbered(Backlog));

        await using var other = new RunningGroup<Numbered>(client, topic, new() { Group = "other" });
        await Eventually.TrueAsync(() => other.Received.Count == Backlog + 1, "a group without a delay handles the new event");
        Assert.Equal(Backlog, group.Received.Count);
        await group.StopAsync();
        await Eventually.TrueAsync(() => group.Completion.IsCompletedSuccessfully, "the consumer stops during its pause");
    }
}
