using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests entries of 256 KB. Reads must be limited by their total size, not only by the number of entries.</summary>
[Trait("Speed", "Fast")]
public sealed class LargeEntryTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const int Size = 256 * 1024;
    private const int Entries = 60;

    private const long Most = 8 * 1024 * 1024;

    [Fact]
    public async Task Consumer_reads_ahead_only_a_few_megabytes()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (stream, text) = ("{large:ahead}", new string('x', Size));
        var topic = new TestTopic<Said>(stream);
        for (var i = 0; i < Entries; i++)
        {
            await client.PublishAsync(topic, new Said(text, i));
        }
        var (handled, most) = (0, 0L);
        var options = new ConsumerGroupOptions { Group = "g", MaxConcurrency = 1 };

        await using var group = new RunningGroup<Said>(client, topic, options, async (message, _) =>
        {
            most = Math.Max(most, await client.Database.PendingFromAsync(stream, "g", message.Context.EntryId));
            Interlocked.Increment(ref handled);
        });
        await Eventually.TrueAsync(() => Volatile.Read(ref handled) == Entries, "all events are handled");

        Assert.InRange(most * Size, 1, Most);
    }

    [Fact]
    public async Task Channel_buffer_is_full_at_its_maximum_size()
    {
        var buffer = new ChannelBuffer(capacity: 1000);
        RedisValue payload = new byte[1024 * 1024];
        var added = Enumerable.Range(0, 100).Count(_ => buffer.Add(payload));

        Assert.Equal(ChannelBuffer.MaxBytes, added * payload.Length());
        await buffer.TakeAsync(CancellationToken.None);
        Assert.True(buffer.Add(payload));
    }
}
