using System.Globalization;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Commits.Publishing;

public sealed class SchemaVersionTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly string[] s_all = ["Ada Lovelace", "Alan Turing", "Grace Hopper"];

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Events_of_older_schema_versions_are_read_as_the_current_version()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(First("{journal}"), new Named("Ada Lovelace"));
        await client.PublishAsync(Second("{journal}"), new NamedParts("Alan", "Turing"));
        await client.PublishAsync(Third("{journal}"), new NamedList(["Grace", "Hopper"]));

        var entries = await client.Database.StreamRangeAsync("{journal}");

        Assert.Equal(s_all, entries.Select(entry => string.Join(' ', Third("{journal}").Decode(entry.Values).Parts)));
        var newer = Assert.Throws<StreamDecodeException>(() => Second("{journal}").Decode(entries[2].Values));
        Assert.Equal(new EventFormat("named", 3), newer.UnknownFormat);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Event_that_cannot_be_upgraded_to_the_current_schema_becomes_a_dead_letter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(First("{incurable}"), new Named("Plato"));
        await using var group = new RunningGroup<NamedParts>(client, Second("{incurable}"),
            new() { Group = "g", MinIdle = TimeSpan.FromHours(1) });

        await group.DeadLetteredAsync(1);
        Assert.True(await client.Database.KeyExistsAsync("{incurable}:dead"));

        Assert.Contains("version 1", (await client.Database.StreamRangeAsync("{incurable}:dead")).Single().Fields()["dead_reason"],
            StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public void Each_schema_upgrade_must_start_from_a_distinct_earlier_version()
    {
        Assert.Throws<InvalidOperationException>(() => Second("k").With(events => events.Upcast<Named>(2, v => new("", v.Name))));
        Assert.Throws<ArgumentException>(() => Second("k").With(events => events.Upcast<Named>(1, v => new("", v.Name))));
    }

    [Fact]
    public async Task Newer_consumer_handles_the_schema_versions_that_the_older_one_cannot_read()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // With MaxDeliveries = 1, the events would become dead letters if deliveries to the older instance counted.
        await using var older = new RunningGroup<Named>(client, First("{rolling}"),
            new() { Group = "g", MaxDeliveries = 1, MinIdle = TimeSpan.FromSeconds(3) });
        await client.PublishAsync(Second("{rolling}"), Enumerable.Range(0, 20).Select(n => new NamedParts("Alan", $"{n}")));
        await older.PostponedAsync(20);
        Assert.Equal(20, await client.Database.PendingAsync("{rolling}", "g"));
        Assert.Empty(older.Received);

        await using var newer = new RunningGroup<NamedParts>(client, Second("{rolling}"),
            new() { Group = "g", MaxDeliveries = 1, MinIdle = TimeSpan.FromSeconds(3) });
        await client.PublishAsync(First("{rolling}"), Enumerable.Range(20, 20).Select(n => new Named($"Alan {n}")));

        await Eventually.TrueAsync(() => older.Received.Count + newer.Received.Count == 40, "all events are handled");
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{rolling}", "g") == 0, "no event is pending");
        Assert.Equal(Enumerable.Range(0, 40), older.Received.Select(m => m.Value.Name["Alan ".Length..])
            .Concat(newer.Received.Select(m => m.Value.Last)).Select(int.Parse).Order());
        Assert.False(await client.Database.KeyExistsAsync("{rolling}:dead"));
    }

    [Fact]
    public async Task Event_with_an_unsupported_newer_version_eventually_becomes_a_dead_letter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(Second("{unknown}"), new NamedParts("Alan", "Turing"));
        await using var older = new RunningGroup<Named>(client, First("{unknown}"),
            new() { Group = "g", MinIdle = TimeSpan.FromSeconds(1), UnreadableTimeout = TimeSpan.FromSeconds(5) });
        await older.PostponedAsync(1);
        Assert.Equal(1, await client.Database.PendingAsync("{unknown}", "g"));

        await older.DeadLetteredAsync(1);
        Assert.True(await client.Database.KeyExistsAsync("{unknown}:dead"));

        var letter = (await client.Database.StreamRangeAsync("{unknown}:dead")).Single();
        Assert.Contains("unknown schema version '2'", letter.Fields()["dead_reason"], StringComparison.Ordinal);
        var publishedAt = long.Parse(letter.Fields()["dead_entry_id"].Split('-')[0], CultureInfo.InvariantCulture);
        var waited = long.Parse(((string)letter.Id!).Split('-')[0], CultureInfo.InvariantCulture) - publishedAt;
        Assert.True(waited >= 4900, $"after {waited} ms");
    }

    private static TestTopic<NamedList> Third(string name) => new(name, events =>
    {
        (events.Name, events.Version) = ("named", 3);
        events.Upcast<Named>(1, v => new(v.Name.Split(' ')));
        events.Upcast<NamedParts>(2, v => new([v.First, v.Last]));
    });

    private static TestTopic<Named> First(string name) => new(name);

    private static TestTopic<NamedParts> Second(string name) => new(name, events =>
    {
        (events.Name, events.Version) = ("named", 2);
        events.Upcast<Named>(1, v => v.Name.Split(' ') is [var first, var last] ? new(first, last) : throw new FormatException("one name"));
    });
}
