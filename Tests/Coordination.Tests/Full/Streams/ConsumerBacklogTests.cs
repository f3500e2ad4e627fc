using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Full.Streams;

/// <summary>Tests consumers that have more work than memory, in Redis or in their process.</summary>
public sealed class ConsumerBacklogTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Large_events_after_small_ones_are_not_read_far_ahead()
    {
        const int Size = 512 * 1024;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (topic, most) = (new TestTopic<Said>("{mixed}"), 0L);
        await client.PublishAsync(topic, Enumerable.Range(0, 324).Select(n => new Said("small", n)));
        for (var i = 0; i < 60; i++)
        {
            await client.PublishAsync(topic, new Said(new string('x', Size), i));
        }
        var firstLarge = (await client.Database.StreamRangeAsync("{mixed}", count: 325))[^1].Id;

        await using var group = new RunningGroup<Said>(client, topic, new() { Group = "g", MaxConcurrency = 1 }, async (message, _) =>
        {
            var first = message.Value.Text == "small" ? firstLarge : (RedisValue)message.Context.EntryId;
            most = Math.Max(most, await client.Database.PendingFromAsync("{mixed}", "g", first));
        });

        await group.ReceivedAsync(384);
        Assert.InRange(most * Size, 1, 8 * 1024 * 1024);
    }
}
