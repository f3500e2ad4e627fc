using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class ConsumerGroupFailureTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    public static TheoryData<string, NameValueEntry[], string> Undecodable => new()
    {
        { "no-version", [new("number", 1)], "no field 'schema_version'" },
        { "earlier-version", [new("schema_version", 0), new("number", 1)], "invalid schema version '0'" },
        { "no-number", [new("schema_version", "2b"), new("number", 1)], "invalid schema version '2b'" },
        { "not-a-number", [new("schema_version", 1), new("number", "one")], "cannot be read" },
        { "not-json", [new("schema_version", 1), new("number", "{")], "cannot be read" },
        { "too-large", [new("schema_version", 1), new("number", "99999999999")], "cannot be read" },
        { "binary", [new("schema_version", 1), new("number", new byte[] { 0, 255, 254 })], "cannot be read" },
        { "foreign", [new("a", "b")], "no field 'schema_version'" },
    };

    private static readonly TimeSpan s_soon = TimeSpan.FromMilliseconds(300);

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Exception_of_a_failed_event_is_stored_for_operators()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{why}", 0, 1);

        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{why}"),
            new() { Group = "g" }, (_, _) => throw new InvalidOperationException("out of stock"));

        await group.RetryScheduledAsync(1);
        var pending = new EventBrowser(client.Deployment, Numbered.Topic("{why}").Types)
            .ReadAsync(new("{why}", "g", EventState.Pending, Cursor: null), default);
        Assert.Equal("System.InvalidOperationException: out of stock", (await pending.SingleAsync()).Event!.Error);
    }

    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Delivery_count_in_Redis_is_accurate_and_a_finished_event_leaves_no_state(bool succeeds)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var stream = $"{{counted-{succeeds}}}";
        var attempts = StreamKeys.AttemptsOf(stream, "g");
        await client.AppendNumbersAsync(stream, 0, 1);
        var options = new ConsumerGroupOptions { Group = "g", MaxDeliveries = 3, RetryDelay = TimeSpan.FromMilliseconds(1) };
        List<string> seen = [];

        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic(stream), options, async (message, _) =>
        {
            var pending = await client.Database.StreamPendingMessagesAsync(stream, "g", 1, RedisValue.Null);
            var record = (byte[]?)await client.Database.HashGetAsync(attempts, message.EntryId);
            seen.Add($"{pending[0].DeliveryCount} after {Coordination.Queue.EntryAttempts.Parse(record).Failures} failures");
            if (!succeeds || message.DeliveryCount < 3)
            {
                throw new IOException();
            }
        });

        await (succeeds ? group.AcknowledgedAsync(1) : group.DeadLetteredAsync(1));
        Assert.Equal(["1 after 0 failures", "2 after 1 failures", "3 after 2 failures"], seen);
        Assert.False(await client.Database.KeyExistsAsync(attempts));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Events_that_were_read_repeatedly_but_never_started_are_still_handled()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{neighbours}", 0, 5);
        await client.Database.ReadWithoutAcknowledgingAsync("{neighbours}", "g", "c", 5);
        var ids = (await client.Database.StreamRangeAsync("{neighbours}")).Select(e => e.Id).ToArray();
        // Simulates further deliveries. Each time, another event in the same read crashed the consumer before it handled these events.
        for (var life = 2; life <= 6; life++)
        {
            await client.Database.ExecuteAsync("XCLAIM", ["{neighbours}", "g", "c", 0, .. ids.Cast<object>(), "IDLE", 60_000]);
        }

        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{neighbours}"),
            new() { Group = "g", MaxDeliveries = 3, RetryDelay = TimeSpan.FromMilliseconds(5) });

        await group.AcknowledgedAsync(5);
        Assert.Equal(0, await client.Database.PendingAsync("{neighbours}", "g"));
        Assert.Equal([0, 1, 2, 3, 4], group.Received.Numbers().Order());
        Assert.All(group.Received, m => Assert.Equal(7, m.DeliveryCount));
        Assert.False(await client.Database.KeyExistsAsync("{neighbours}:dead"));
    }

    [Theory]
    [Trait("Speed", "Fast")]
    [MemberData(nameof(Undecodable), DisableDiscoveryEnumeration = true)]
    public async Task Undecodable_entry_becomes_a_dead_letter_without_blocking_later_events(
        string name, NameValueEntry[] fields, string reason)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // A stream with the default name carries only one event type.
        var topic = new TestTopic<Numbered>(null, events => events.Name = name);
        var key = topic.Key;
        await client.PublishAsync(topic, new Numbered(1));
        var bad = await client.Database.StreamAddAsync(key, fields);
        await client.PublishAsync(topic, [new Numbered(2), new Numbered(3), new Numbered(4)]);

        // MinIdle is longer than the test, so the events must be handled at their first delivery.
        await using var group = new RunningGroup<Numbered>(client, topic,
            new() { Group = "g", MaxConcurrency = 1, MinIdle = TimeSpan.FromHours(1) });

        await group.AcknowledgedAsync(4);
        await group.DeadLetteredAsync(1);

        Assert.Equal([1, 2, 3, 4], group.Received.Numbers());
        var dead = (await client.Database.StreamRangeAsync($"{key}:dead")).Single().Fields();
        Assert.Equal(bad, dead["dead_entry_id"]);
        Assert.Contains(reason, dead["dead_reason"], StringComparison.Ordinal);
        Assert.Equal(0, await client.Database.PendingAsync(key, "g"));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Event_without_a_required_property_cannot_be_decoded()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StreamAddAsync("{required}", [new("schema_version", 1), new("text", "x")]);
        await using var group = new RunningGroup<Demanding>(client, new("{required}"),
            new() { Group = "g" });
        await group.DeadLetteredAsync(1);
        Assert.True(await client.Database.KeyExistsAsync("{required}:dead"));
        Assert.Empty(group.Received);
    }

    [Fact]
    public async Task Failed_event_is_redelivered_with_a_delivery_count_of_two()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{retried}", 1, 1);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{retried}"), new() { Group = "g", RetryDelay = s_soon },
            (message, _) => message.DeliveryCount == 1 ? throw new InvalidOperationException("the first time")
            : Task.CompletedTask);

        await group.ReceivedAsync(2);

        Assert.Equal([1, 2], group.Received.Select(m => m.DeliveryCount));
        Assert.Single(group.Received.Select(m => (m.EventId, m.EntryId, m.Value)).Distinct());
        await group.AcknowledgedAsync(1);
        Assert.Equal(0, await client.Database.PendingAsync("{retried}", "g"));
        Assert.False(await client.Database.KeyExistsAsync("{retried}:dead"));
    }

    [Fact]
    public async Task Event_becomes_a_dead_letter_after_MaxDeliveries_failures()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{poison}", 7, 1);
        var original = (await client.Database.StreamRangeAsync("{poison}")).Single();
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{poison}"),
            new() { Group = "g", RetryDelay = s_soon, MaxDeliveries = 3 }, (_, _) => throw new InvalidOperationException("always"));

        await group.DeadLetteredAsync(1);
        Assert.True(await client.Database.KeyExistsAsync("{poison}:dead"));

        var dead = (await client.Database.StreamRangeAsync("{poison}:dead")).Single().Fields();
        Assert.Equal([1, 2, 3], group.Received.Select(m => m.DeliveryCount));
        Assert.Equal("g", dead["dead_group"]);
        Assert.Equal(original.Id, dead["dead_entry_id"]);
        Assert.Equal("failed in 3 deliveries, the last time with InvalidOperationException: always", dead["dead_reason"]);
        Assert.Equal("3", dead["dead_deliveries"]);
        Assert.Contains(nameof(ConsumerGroupFailureTests), dead["dead_stack_trace"], StringComparison.Ordinal);
        Assert.True(long.Parse(dead["dead_at_ms"], CultureInfo.InvariantCulture) > 1_700_000_000_000);
        Assert.Equal(original.Fields(), dead.Where(f => !f.Key.StartsWith("dead_", StringComparison.Ordinal)).ToDictionary());
        Assert.Equal(0, await client.Database.PendingAsync("{poison}", "g"));
    }

    [Fact]
    public async Task Event_that_keeps_crashing_its_consumers_becomes_a_dead_letter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{lethal}", 1, 1);
        var options = new ConsumerGroupOptions
        {
            Group = "g", MaxDeliveries = 3, MinIdle = TimeSpan.FromMilliseconds(500), DrainTimeout = TimeSpan.Zero,
        };
        List<Task> crashes = [];
        for (var life = 1; life <= 4; life++)
        {
            var group = new RunningGroup<Numbered>(client, Numbered.Topic("{lethal}"), options, (_, token) => Task.Delay(-1, token));
            await group.ReceivedAsync(1);
            Assert.Equal(life, group.Received.Single().DeliveryCount);
            group.IsCutOff = true;
            crashes.Add(group.DisposeAsync().AsTask());
        }

        await using var last = new RunningGroup<Numbered>(client, Numbered.Topic("{lethal}"), options);

        await last.DeadLetteredAsync(1);
        Assert.Empty(last.Received);
        var dead = (await client.Database.StreamRangeAsync("{lethal}:dead")).Single().Fields();
        Assert.Equal("not handled in 4 deliveries, because its instance kept crashing", dead["dead_reason"]);
        Assert.Equal("4", dead["dead_deliveries"]);
        await Task.WhenAll(crashes);
    }

    [Fact]
    public async Task Entry_stays_pending_until_it_can_be_written_to_the_dead_letter_stream()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("{blocked}:dead", "not a stream");
        await client.Database.StreamAddAsync("{blocked}", "a", "b");
        await client.AppendNumbersAsync("{blocked}", 1, 1);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{blocked}"),
            new() { Group = "g", MaxConcurrency = 1, RetryDelay = s_soon });
        await group.ReceivedAsync(1);
        await group.AcknowledgedAsync(1);
        await Eventually.TrueAsync(() => group.Consumer.Findings.Any(), "the group reports the refused dead letter");
        Assert.Equal(1, await client.Database.PendingAsync("{blocked}", "g"));
        await client.Database.KeyDeleteAsync("{blocked}:dead");

        await group.DeadLetteredAsync(1);
        Assert.Equal(1, await client.Database.StreamLengthAsync("{blocked}:dead"));
        Assert.Equal(0, await client.Database.PendingAsync("{blocked}", "g"));
    }
}
