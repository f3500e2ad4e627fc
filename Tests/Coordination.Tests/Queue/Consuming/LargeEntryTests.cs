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

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Waiting_backlog_is_not_read_again_and_again(bool hasConsumer)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestTopic<Said>($"{{large:waiting:{hasConsumer}}}");
        await client.Groups.CreateAsync(topic.Name, "g", StartPosition.Beginning);
        await client.PublishAsync(topic, Enumerable.Range(0, 10).Select(i => new Said(new string('x', Size), i)));
        var options = new ConsumerGroupOptions { Group = "g", MaxConcurrency = 1, DrainTimeout = TimeSpan.Zero };
        options.MinIdle = TimeSpan.FromMilliseconds(100);
        await using var group = hasConsumer
            ? new RunningGroup<Said>(client, topic, options, (_, token) => Task.Delay(Timeout.Infinite, token))
            : null;
        await (group?.ReceivedAsync(1) ?? Task.CompletedTask);
        await client.Groups.DescribeAsync(topic.Name, "g");
        var (reads, scripts) = (await client.CallsAsync("xrange"), await client.CallsAsync("evalsha"));

        await Eventually.TrueAsync(async () =>
        {
            var status = await client.Groups.DescribeAsync(topic.Name, "g");
            Assert.Equal(hasConsumer ? 9 : 10, status!.Lag);
            return await client.CallsAsync("evalsha") > scripts + 10;
        }, "the group was measured several times");

        Assert.Equal(reads, await client.CallsAsync("xrange"));
    }

    [Fact]
    public async Task Large_entry_that_is_finished_does_not_shorten_later_batches()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestTopic<Said>("{large:gone}");
        var large = $"{topic.Key}:queue:g:large";
        await client.PublishAsync(topic, new Said(new string('x', Size)));
        var sizes = new List<long>();

        await using var group = new RunningGroup<Said>(
            client, topic, new() { Group = "g" }, async (_, _) => sizes.Add(await client.Database.SortedSetLengthAsync(large)));
        await group.AcknowledgedAsync(1);
        await client.PublishAsync(topic, new Said("small"));
        await group.AcknowledgedAsync(2);

        Assert.Equal([1, 0], sizes);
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
