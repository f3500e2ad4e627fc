using System.Globalization;
using System.Text.Json;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Commits.Publishing;

[Trait("Speed", "Fast")]
public sealed class StreamEncodingTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly Everything s_event = new()
    {
        Text = "Stühle, \"zwei\" & <mehr>\n{\"not\": \"json\"}",
        Empty = "",
        Number = -42,
        Large = long.MaxValue,
        Price = 1234567.8900m,
        Real = 0.1 + 0.2,
        Flag = true,
        Letter = 'ß',
        Colour = Colour.DarkBlue,
        NumericColour = NumericColour.DarkBlue,
        PresentNumber = 0,
        PresentColour = Colour.Red,
        Id = Guid.Parse("0198a1b2-c3d4-7e5f-8a9b-0c1d2e3f4a5b"),
        PresentId = Guid.Parse("11111111-2222-3333-4444-555555555555"),
        At = new DateTimeOffset(2026, 3, 29, 2, 30, 0, 123, TimeSpan.FromHours(-5)),
        Utc = new DateTime(2026, 3, 29, 2, 30, 0, DateTimeKind.Utc),
        Day = new DateOnly(2026, 2, 28),
        Span = TimeSpan.FromMilliseconds(90_061_001),
        Link = new Uri("https://example.org/a?b=c"),
        Bytes = [0, 255, 10, 13],
        Lines = [new("xyz123", 2, 49.90m), new("null", 1, null)],
        Tags = ["123", "true", ""],
        Stock = new Dictionary<string, int> { ["a"] = 1, ["b c"] = -2 },
        Nested = new("nested", 3, 0m),
    };

    [Fact]
    public async Task Event_with_every_property_type_survives_a_round_trip()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = EverythingJson.Topic("{round-trip}");
        var before = DateTimeOffset.UtcNow;
        await client.PublishAsync(topic, s_event, "event-1");
        var entryId = (string)(await client.Database.StreamRangeAsync(topic.Key)).Single().Id!;
        await using var group = new RunningGroup<Everything>(client, topic, new() { Group = "g" });

        await group.ReceivedAsync(1);

        var message = group.Received.Single();
        // Compares the JSON, because lists and dictionaries compare by reference.
        Assert.Equal(JsonSerializer.Serialize(s_event), JsonSerializer.Serialize(message.Value));
        Assert.Equal((topic.Key, "g", entryId, "event-1", 1),
            (message.Context.Stream, message.Context.Group, message.EntryId, message.EventId, message.DeliveryCount));
        Assert.InRange(message.Context.OccurredAt, before, DateTimeOffset.UtcNow);
    }

    [Fact]
    public async Task Entry_fields_are_readable_without_the_library()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(EverythingJson.Topic("{readable}"), s_event, "event-1");

        var fields = (await client.Database.StreamRangeAsync("{readable}")).Single().Fields();

        Assert.Equal("event-1", fields["event_id"]);
        Assert.Equal("everything", fields["event_type"]);
        Assert.Equal("3", fields["schema_version"]);
        Assert.Equal(TimeSpan.Zero, DateTimeOffset.Parse(fields["occurred_at"], CultureInfo.InvariantCulture).Offset);
        Assert.Equal(s_event.Text, fields["text"]);
        Assert.Equal("", fields["empty"]);
        Assert.Equal("-42", fields["number"]);
        Assert.Equal("1234567.8900", fields["price"]);
        Assert.Equal("true", fields["flag"]);
        Assert.Equal("DarkBlue", fields["colour"]);
        Assert.Equal("1", fields["numeric_colour"]);
        Assert.Equal(s_event.Id.ToString(), fields["id"]);
        Assert.Equal("2026-03-29T02:30:00.123-05:00", fields["at"]);
        Assert.Equal("""[{"sku":"xyz123","quantity":2,"price":49.90},{"sku":"null","quantity":1,"price":null}]""", fields["lines"]);
        Assert.DoesNotContain("absent_text", fields.Keys);
        Assert.DoesNotContain("absent_number", fields.Keys);
        Assert.DoesNotContain(fields.Values, v => v == "null");
    }

    [Fact]
    public async Task Entry_added_by_hand_needs_only_the_schema_version()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{by-hand}");
        await client.Database.StreamAddAsync("{by-hand}", [new("schema_version", 1), new("number", 7), new("unknown", "x")],
            "1767225600000-5");
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });

        await group.ReceivedAsync(1);

        var message = group.Received.Single();
        Assert.Equal(7, message.Value.Number);
        Assert.Equal("1767225600000-5-cecb9db623c10e70", message.EventId);
        Assert.Equal(new DateTimeOffset(2026, 1, 1, 0, 0, 0, TimeSpan.Zero), message.Context.OccurredAt);
    }

    [Fact]
    public async Task Events_of_a_transaction_keep_their_order_and_get_ids_that_sort_by_time()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);

        await client.AppendNumbersAsync("{batch}", 0, 3000);

        var entries = await client.Database.StreamRangeAsync("{batch}");
        Assert.Equal(Enumerable.Range(0, 3000), entries.Select(e => (int)e["number"]));
        Assert.Equal(3000, entries.Select(e => Guid.Parse(e["event_id"].ToString())).Distinct().Count(id => id.Version == 7));
    }

    [Fact]
    public async Task Too_many_events_or_an_empty_id_or_an_infinite_delay_are_rejected()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{rejected}");

        await Assert.ThrowsAsync<InvalidOperationException>(() => client.AppendNumbersAsync(topic.Name, 0, 10_001));
        await Assert.ThrowsAsync<ArgumentException>("eventId", () => client.PublishAsync(topic, new Numbered(1), eventId: ""));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(
            "delay", () => client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(1), TimeSpan.MaxValue)));

        Assert.False(await client.Database.KeyExistsAsync(topic.Key));
    }

    [Fact]
    public void Event_types_that_cannot_be_stored_are_rejected()
    {
        Assert.Throws<ArgumentException>(() => new TestTopic<Clashing>("k", json: EverythingJson.Default.Options));
        Assert.Throws<ArgumentException>(() => new TestTopic<List<int>>("k", events => events.Name = "e"));
        Assert.Throws<InvalidOperationException>(() => new TestTopic<Everything>(" "));
        Assert.Throws<InvalidOperationException>(() => new TestTopic<Everything>("k", events => events.Name = ""));
        Assert.Throws<InvalidOperationException>(() => new TestTopic<Everything>("k", events => events.Version = 0));
    }
}
