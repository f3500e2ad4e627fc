using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Full.Streams;

public sealed class StreamRetentionTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    // The server trims only whole blocks of a hundred entries.
    private const int Block = 100;

    [Fact]
    public async Task Continuous_trimming_removes_no_entry_that_a_group_still_needs()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var trimmer = new StreamTrimmer(client.Deployment);
        await using var one = new RunningGroup<Numbered>(client, Numbered.Topic("{busy-trim}"),
            new() { Group = "one", RetryDelay = TimeSpan.FromMilliseconds(5), MaxDeliveries = 100 }, FailSometimesAsync);
        await using var two = new RunningGroup<Numbered>(client, Numbered.Topic("{busy-trim}"), new() { Group = "two" });
        // Waits for both groups. Before a group exists, trimming may remove events that the group needs.
        await Eventually.TrueAsync(
            async () => await client.Database.KeyExistsAsync("{busy-trim}")
            && (await client.Database.StreamGroupInfoAsync("{busy-trim}")).Length == 2, "both groups exist");
        long removed = 0;
        for (var round = 0; round < 10; round++)
        {
            await client.PublishAsync(Numbered.Topic("{busy-trim}"), Enumerable.Range(200 * round, 200).Select(n => new Numbered(n)));
            removed += await trimmer.TrimAsync("{busy-trim}", TimeSpan.Zero);
        }

        await two.ReceivedAsync(2000);
        await Eventually.TrueAsync(async () => (await client.Database.StreamGroupInfoAsync("{busy-trim}"))
            .All(g => g.PendingMessageCount == 0), "no event is pending");
        removed += await trimmer.TrimAsync("{busy-trim}", TimeSpan.Zero);
        Assert.Equal(Enumerable.Range(0, 2000), one.Received.Where(m => m.DeliveryCount == (m.Value.Number % 10 == 0 ? 2 : 1)).Numbers());
        Assert.InRange(removed, 2000 - Block - 1, 2000);

        static Task FailSometimesAsync(Delivered<Numbered> message, CancellationToken cancellationToken)
            => message.Value.Number % 10 == 0 && message.DeliveryCount == 1
                ? throw new InvalidOperationException("the first time")
                : Task.CompletedTask;
    }
}
