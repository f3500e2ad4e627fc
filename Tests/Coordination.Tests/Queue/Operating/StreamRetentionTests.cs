using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

public sealed class StreamRetentionTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    // The server trims only whole blocks of a hundred entries.
    private const int Block = 100;

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Stream_without_groups_is_trimmed_after_its_retention_period()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var trimmer = new StreamTrimmer(client.Deployment);
        await client.AppendNumbersAsync("{unread}", 0, 1000);

        Assert.Equal(0, await trimmer.TrimAsync("{unread}", TimeSpan.FromHours(1)));
        await Eventually.TrueAsync(async () => await trimmer.TrimAsync("{unread}", TimeSpan.Zero) > 0, "entries are removed");
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Trimming_stops_at_the_slowest_group_and_at_the_oldest_pending_entry()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var trimmer = new StreamTrimmer(client.Deployment);
        await client.AppendNumbersAsync("{trim}", 0, 2000);
        var ids = await IdsAsync(client, "{trim}");

        // The group "slow" has acknowledged its first 500 events. The group "quick" has acknowledged all but one of the 2000 events.
        await client.Database.ReadWithoutAcknowledgingAsync("{trim}", "slow", "c", 500);
        await client.Database.StreamAcknowledgeAsync("{trim}", "slow", [.. ids.Take(500).Select(id => (RedisValue)id)]);
        await client.Database.ReadWithoutAcknowledgingAsync("{trim}", "quick", "c", 2000);
        await client.Database.StreamAcknowledgeAsync("{trim}", "quick", [.. ids.Where((_, i) => i != 300).Select(id => (RedisValue)id)]);
        Assert.Equal(0, await trimmer.TrimAsync("{trim}", TimeSpan.FromHours(1)));

        Assert.InRange(await trimmer.TrimAsync("{trim}", TimeSpan.Zero), 300 - Block, 300);
        Assert.Contains(ids[300], await IdsAsync(client, "{trim}"));

        await client.Database.StreamAcknowledgeAsync("{trim}", "quick", ids[300]);
        await trimmer.TrimAsync("{trim}", TimeSpan.Zero);
        var left = await IdsAsync(client, "{trim}");
        Assert.InRange(left.Count, 1500, 1500 + Block);
        Assert.Equal(ids.Skip(500), left.Skip(left.Count - 1500));

        // A new group that starts at the beginning also prevents trimming.
        await client.Groups.CreateAsync("{trim}", "new", StartPosition.Beginning);
        await client.Database.ReadWithoutAcknowledgingAsync("{trim}", "slow", "c", 1500);
        await client.Database.StreamAcknowledgeAsync("{trim}", "slow", [.. ids.Skip(500).Select(id => (RedisValue)id)]);
        Assert.Equal(0, await trimmer.TrimAsync("{trim}", TimeSpan.Zero));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Host_trims_events_and_dead_letters_only_in_streams_that_it_owns()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var hourAgo = DateTimeOffset.UtcNow.AddHours(-1).ToUnixTimeMilliseconds();
        StackExchange.Redis.NameValueEntry[] letter =
        [
            new("dead_group", "g"), new("dead_entry_id", "1-1"), new("dead_reason", "no"), new("dead_deliveries", 1),
            new("dead_at_ms", hourAgo), new("dead_trace_id", ""), new("dead_stack_trace", ""),
        ];
        foreach (var key in (string[])["{foreign}", "{foreign}:dead", "{aged}", "{aged}:dead"])
        {
            await Task.WhenAll(Enumerable.Range(0, 250).Select(i => client.Database.StreamAddAsync(key, letter, $"{hourAgo}-{i}")));
            await client.Database.StreamAddAsync(key, letter);
        }
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);

        await using var host = await TestHost.StartAsync(redis.ConnectionString, app => app
            .Configure(options => options.StreamRetentionPeriod = TimeSpan.FromMinutes(30))
            .ConfigureEvent<Named>(events => (events.Stream, events.DeadLetterRetentionPeriod) = ("{foreign}", TimeSpan.FromMinutes(30)))
            .ConfigureEvent<Numbered>(events =>
            {
                events.Stream = "{aged}";
                events.RetentionPeriod = TimeSpan.FromMinutes(30);
                events.DeadLetterRetentionPeriod = TimeSpan.FromMinutes(30);
            })
            .Services.AddSingleton<TimeProvider>(clock));

        await Eventually.TrueAsync(async () =>
        {
            clock.Advance(TimeSpan.FromMinutes(1));
            return await client.Database.StreamLengthAsync("{aged}:dead") == 1
                && await client.Database.StreamLengthAsync("{foreign}:dead") == 1;
        }, "only the new dead letter is left");
        Assert.InRange(await client.Database.StreamLengthAsync("{aged}"), 1, Block);
        Assert.Equal(251, await client.Database.StreamLengthAsync("{foreign}"));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task New_consumer_group_can_start_from_a_given_time()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var groups = client.Groups;
        for (var i = 0; i < 10; i++)
        {
            await client.Database.StreamAddAsync("{replay}", [new("schema_version", 1), new("number", i)], $"{1_000_000 + (i / 2)}-{i % 2}");
        }
        Assert.True(await groups.CreateAsync("{replay}", "from-time", StartPosition.At(DateTimeOffset.FromUnixTimeMilliseconds(1_000_002))));
        Assert.True(await groups.CreateAsync("{replay}", "end", StartPosition.End));
        Assert.False(await groups.CreateAsync("{replay}", "from-time", StartPosition.Beginning));

        await AssertReplayedAsync("from-time", 4, 5, 6, 7, 8, 9);
        await AssertReplayedAsync("end");
        Assert.True(await groups.DeleteAsync("{replay}", "from-time"));
        Assert.False(await groups.DeleteAsync("{replay}", "from-time"));
        Assert.False(await groups.DeleteAsync("no-such-stream", "from-time"));

        async Task AssertReplayedAsync(string name, params int[] numbers)
        {
            await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{replay}"), new() { Group = name });
            await Eventually.TrueAsync(async () => await groups.DescribeAsync("{replay}", name) is { Pending: 0, Lag: null or 0 }
                && group.Received.Count >= numbers.Length, "the group has handled all events");
            Assert.Equal(numbers, group.Received.Numbers());
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Options_set_the_start_position_of_a_new_group()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{late}", 0, 5);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{late}"),
            new() { Group = "g", StartAt = StartPosition.End });
        await Eventually.TrueAsync(async () => (await client.Database.StreamGroupInfoAsync("{late}")).Length == 1, "the group exists");

        await client.AppendNumbersAsync("{late}", 5, 5);

        await group.ReceivedAsync(5);
        Assert.Equal([5, 6, 7, 8, 9], group.Received.Numbers());
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Stream_configured_as_a_queue_deletes_entries_that_every_group_has_handled()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var groups = client.Groups;
        await groups.CreateAsync("{queue}", "slow", StartPosition.Beginning);
        await client.PublishAsync(Numbered.Topic("{queue}"), Enumerable.Range(0, 200).Select(n => new Numbered(n)));
        await using var quick = new RunningGroup<Numbered>(client, Numbered.Topic("{queue}"),
            new() { Group = "quick", DeleteHandled = true });
        await Eventually.TrueAsync(async () => quick.Received.Count == 200 && await client.Database.PendingAsync("{queue}", "quick") == 0,
            "one group has handled all events");
        Assert.Equal(200, await client.Database.StreamLengthAsync("{queue}"));

        await using var slow = new RunningGroup<Numbered>(client, Numbered.Topic("{queue}"), new() { Group = "slow", DeleteHandled = true });

        await Eventually.TrueAsync(async () => await client.Database.StreamLengthAsync("{queue}") == 0, "all entries are deleted");
        Assert.Equal(Enumerable.Range(0, 200), slow.Received.Numbers());
        Assert.Equal(0, await client.Database.PendingAsync("{queue}", "slow"));
    }

    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData("")]
    [InlineData("1")]
    [InlineData("-1")]
    [InlineData("1-")]
    [InlineData("1-x")]
    [InlineData("99999999999999999999-0")]
    public void Malformed_entry_id_is_rejected(string id)
    {
        Assert.False(StreamEntryId.IsValid(id));
        Assert.Throws<ArgumentException>("entryId", () => StreamEntryId.Parse(id));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public void Start_position_maps_to_the_preceding_entry_id()
    {
        Assert.Equal("0-0", StartPosition.Beginning.AfterId);
        Assert.Equal("$", StartPosition.End.AfterId);
        Assert.Equal("4-18446744073709551615", StartPosition.At(DateTimeOffset.FromUnixTimeMilliseconds(5)).AfterId);
        Assert.Throws<ArgumentOutOfRangeException>("time", () => StartPosition.At(DateTimeOffset.MinValue));
    }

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

    private static async Task<List<string>> IdsAsync(TestClient client, string key)
        => [.. (await client.Database.StreamRangeAsync(key)).Select(e => (string)e.Id!)];
}
