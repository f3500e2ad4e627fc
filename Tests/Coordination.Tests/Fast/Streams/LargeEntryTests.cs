using AspireRedis.Coordination.Streams.Consuming;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Fast.Streams;

/// <summary>Tests entries of 256 KB. Reads must be limited by their total size, not only by the number of entries.</summary>
public sealed class LargeEntryTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const int Size = 256 * 1024;
    private const int Entries = 60;

    // Allows twice the limit, because the size of a read is estimated from earlier entries.
    private const long Most = 2 * ReadSize.MaxBytes;

    [Fact]
    public void Events_queued_behind_the_same_ordering_key_use_only_a_few_megabytes()
    {
        // The reader continues beyond such entries, so the number of pending entries does not show their memory.
        var inFlight = new InFlightEntries(TimeProvider.System, maxCount: 1000);
        var queues = new OrderingQueues(group: null!, inFlight);
        NameValueEntry[] fields = [new("text", new byte[Size])];
        var entries = inFlight.Add([.. Enumerable.Range(1, Entries).Select(id => new StreamEntryReply($"{id}-0", fields))]);

        var turns = entries.Count(entry => queues.TryTakeTurn(entry, "one"));

        Assert.Equal(1, turns);
        Assert.InRange(entries.Count(entry => entry.IsLoaded) * (long)Size, 1, ReadSize.MaxBytes / 2);
    }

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
