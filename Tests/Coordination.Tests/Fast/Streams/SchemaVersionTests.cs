using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Fast.Streams;

public sealed class SchemaVersionTests(RedisFixture redis) : SchemaVersionTestBase, IClassFixture<RedisFixture>
{
    private static readonly string[] s_all = ["Ada Lovelace", "Alan Turing", "Grace Hopper"];

    [Fact]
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
    public void Each_schema_upgrade_must_start_from_a_distinct_earlier_version()
    {
        Assert.Throws<InvalidOperationException>(() => Second("k").With(events => events.Upcast<Named>(2, v => new("", v.Name))));
        Assert.Throws<ArgumentException>(() => Second("k").With(events => events.Upcast<Named>(1, v => new("", v.Name))));
    }

    private static TestTopic<NamedList> Third(string name) => new(name, events =>
    {
        (events.Name, events.Version) = ("named", 3);
        events.Upcast<Named>(1, v => new(v.Name.Split(' ')));
        events.Upcast<NamedParts>(2, v => new([v.First, v.Last]));
    });
}
