using AspireRedis.Coordination.Tests.Support;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Streams;

public sealed class SchemaVersionTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly string[] s_all = ["Ada Lovelace", "Alan Turing", "Grace Hopper"];

    [Fact]
    public async Task A_journal_of_several_versions_is_read_by_today_s_topic()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(First("{journal}"), new Named("Ada Lovelace"));
        await client.PublishAsync(Second("{journal}"), new NamedParts("Alan", "Turing"));
        await client.PublishAsync(Third("{journal}"), new NamedList(["Grace", "Hopper"]));

        var entries = await client.Database.StreamRangeAsync("{journal}");

        Assert.Equal(s_all, entries.Select(entry => string.Join(' ', Third("{journal}").Decode(entry.Values).Parts)));
        var newer = Assert.Throws<StreamDecodeException>(() => Second("{journal}").Decode(entries[2].Values));
        Assert.True(newer.IsNewerVersion);
    }

    [Fact]
    public async Task Two_versions_of_a_consumer_run_side_by_side_and_the_newer_one_handles_what_the_older_does_not_know()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // With MaxDeliveries = 1, the events would become dead letters if deliveries to the older instance counted.
        await using var older = new RunningGroup<Named>(client, First("{rolling}"),
            new() { Group = "g", MaxDeliveries = 1, MinIdle = TimeSpan.FromSeconds(3) });
        await client.PublishAsync(Second("{rolling}"), Enumerable.Range(0, 20).Select(n => new NamedParts("Alan", $"{n}")));
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{rolling}", "g") == 20,
            "the older instance has read the events");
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
    public async Task A_newer_version_that_nobody_comes_to_know_goes_to_the_dead_letters_after_a_while()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(Second("{unknown}"), new NamedParts("Alan", "Turing"));
        await using var older = new RunningGroup<Named>(client, First("{unknown}"),
            new() { Group = "g", MinIdle = TimeSpan.FromSeconds(1), NewerVersionsWait = TimeSpan.FromSeconds(5) });
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{unknown}", "g") == 1, "the event is postponed");

        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync("{unknown}:dead"), "the event is a dead letter");

        var letter = (await client.Database.StreamRangeAsync("{unknown}:dead")).Single();
        Assert.Contains("unknown schema version '2'", letter.Fields()["dead_reason"], StringComparison.Ordinal);
        var waited = long.Parse(((string)letter.Id!).Split('-')[0]) - long.Parse(letter.Fields()["dead_entry_id"].Split('-')[0]);
        Assert.True(waited >= 4900, $"after {waited} ms");
    }

    [Fact]
    public async Task What_cannot_be_upcast_goes_to_the_dead_letters()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(First("{incurable}"), new Named("Plato"));
        await using var group = new RunningGroup<NamedParts>(client, Second("{incurable}"),
            new() { Group = "g", MinIdle = TimeSpan.FromHours(1) });

        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync("{incurable}:dead"), "the event is a dead letter");

        Assert.Contains("version 1", (await client.Database.StreamRangeAsync("{incurable}:dead")).Single().Fields()["dead_reason"],
            StringComparison.Ordinal);
    }

    [Fact]
    public void Conversions_must_be_of_earlier_and_different_versions()
    {
        Assert.Throws<InvalidOperationException>(() => Second("k").With(events => events.Upcast<Named>(2, v => new("", v.Name))));
        Assert.Throws<ArgumentException>(() => Second("k").With(events => events.Upcast<Named>(1, v => new("", v.Name))));
    }

    private static TestTopic<Named> First(string name) => new(name);

    private static TestTopic<NamedParts> Second(string name) => new(name, events =>
    {
        (events.Name, events.Version) = ("named", 2);
        events.Upcast<Named>(1, v => v.Name.Split(' ') is [var first, var last] ? new(first, last) : throw new FormatException("one name"));
    });

    private static TestTopic<NamedList> Third(string name) => new(name, events =>
    {
        (events.Name, events.Version) = ("named", 3);
        events.Upcast<Named>(1, v => new(v.Name.Split(' ')));
        events.Upcast<NamedParts>(2, v => new([v.First, v.Last]));
    });
}

public sealed record Named(string Name);

public sealed record NamedParts(string First, string Last);

public sealed record NamedList(IReadOnlyList<string> Parts);
