using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using AspireRedis.Harness;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Features.Projections;

public sealed class ProjectionIdentityTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private const string OutlineKey = "row@v1:{rows:0}#outline";

    private static readonly string[] s_stateKeys = ["row@v1:state:{rows:0}", "row@v1:state:{rows:1}"];

    public enum Size
    {
        Small,
    }

    public async ValueTask InitializeAsync() => await redis.FlushAsync();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task Outline_and_its_hash_are_a_stored_format()
    {
        await using var host = await BuildAsync(new Wide(1, null, default, Size.Small, new("Oslo"), [], [], new Dot(), null));

        string[] expected =
        [
            "the event box-event<sent> of box (own row)",
            "the index all",
            "the property $.at (datetimeoffset)",
            "the property $.city (custom)",
            "the property $.count (integer)",
            "the property $.lines[].grams (integer)",
            "the property $.notes{} (string)",
            "the property $.parent (like $)",
            "the property $.price (number)",
            "the property $.shape<circle>.radius (number)",
            "the property $.shape<dot> (object)",
            "the property $.size (enum)",
        ];
        Assert.Equal(string.Join('\n', expected), await ReadTextAsync(host, OutlineKey));
        Assert.Equal("a58571c15e3e7850", (string?)(await ReadStateAsync(host, s_stateKeys[0]))["identity"]);
    }

    [Fact]
    public async Task Renamed_class_with_the_same_json_reads_the_same_rows()
    {
        await using var old = await BuildAsync(new Row(7));
        var states = await ReadStatesAsync(old);

        await using var next = await StartAsync(new Summary(0));

        Assert.Equal(new Summary(7), await next.Store.GetAsync<Summary>("b"));
        Assert.Equal(states, await ReadStatesAsync(next));
    }

    [Fact]
    public async Task Rows_of_format_2_are_adopted_in_each_partition_without_a_rebuild()
    {
        List<string> states;
        await using (var old = await BuildAsync(new Row(7)))
        {
            states = await ReadStatesAsync(old);
            await old.StopAsync();
            await ChangeToFormat2Async(old);
        }

        await using var next = await StartAsync(new Row(0));

        Assert.Equal(new Row(7), await next.Store.GetAsync<Row>("b"));
        await Eventually.HoldsAsync(async () => Assert.Equal(states, await ReadStatesAsync(next)), "the states have their identity");
        Assert.True(await next.Database.KeyExistsAsync(OutlineKey));
        Assert.DoesNotContain(next.Log.Lines, line => line.Level == LogLevel.Warning);
    }

    [Fact]
    public async Task Rows_of_format_2_with_a_rebuilt_converter_are_adopted()
    {
        await using (var old = await BuildAsync(new CityRow(new("Oslo"))))
        {
            await old.StopAsync();
            await ChangeToFormat2Async(old, checksum: "of another module");
        }

        await using var next = await StartAsync(new CityRow(new("Rome")));
        Assert.Equal("Oslo", (await next.Store.GetAsync<CityRow>("b"))?.City.Value);
        await Eventually.TrueAsync(
            () => next.Log.Lines.Any(line => line.Text.Contains("adopted without a comparison", StringComparison.Ordinal)),
            "the adoption is logged");
    }

    [Fact]
    public async Task Changed_json_is_refused_and_the_message_says_what_differs()
    {
        await using var old = await BuildAsync(new Row(7));

        var refusal = await Assert.ThrowsAsync<ReleaseRefusedException>(() => StartAsync(new CityRow(new("Oslo"))));

        Assert.Equal(
            "The projection 'row@v1' differs from its rows: this code adds the property $.city (custom), "
            + "drops the property $.grams (integer). Add .Version(2) to Record<CityRow>, which builds new rows.",
            Assert.Single(refusal.Differences));
    }

    private static async Task<string> ReadTextAsync(TestHost host, string key)
        => $"{await host.Database.StringGetAsync(key)}"[(StoredValue.VersionLength + 1)..];

    private static async Task<JsonObject> ReadStateAsync(TestHost host, string key)
        => JsonNode.Parse(await ReadTextAsync(host, key))!.AsObject();

    private static async Task<List<string>> ReadStatesAsync(TestHost host)
        => [.. await Task.WhenAll(s_stateKeys.Select(async key => (await ReadStateAsync(host, key)).ToJsonString()))];

    private static async Task ChangeToFormat2Async(TestHost host, string? checksum = null)
    {
        await host.Database.KeyDeleteAsync(OutlineKey);
        foreach (var key in s_stateKeys)
        {
            var state = await ReadStateAsync(host, key);
            state.Remove("identity");
            state["checksum"] = checksum ?? (string?)state["checksum"];
            await host.Database.StringSetAsync(key, $"0123456789abcdef {state.ToJsonString()}");
        }
    }

    /// <summary>Starts a release whose projection stores a constant row for each box.</summary>
    private Task<TestHost> StartAsync<TRow>(TRow row)
        where TRow : class => TestHost.StartAsync(redis.Redis.ConnectionString, builder => builder
            .Record<Box>(record => record.StartsWith<Sent>(_ => new Box()))
            .Partition("rows", 2).Record<TRow>(record => record
                .Name("row")
                .Index(new OrderedIndex<TRow>("all"))
                .Projects<Box>(row, box => box.On<Sent>((same, _) => same))));

    private async Task<TestHost> BuildAsync<TRow>(TRow row)
        where TRow : class
    {
        var host = await StartAsync(row);
        await host.Store.TransactAsync(tx => tx.AppendAsync<Box>("b", new Sent()));
        await Eventually.TrueAsync(async () => await host.Store.GetAsync<TRow>("b") is not null, "the row exists");
        return host;
    }

    [RedisName("box")]
    public sealed record Box;

    [RedisName("box-event")]
    [JsonDerivedType(typeof(Sent), "sent")]
    public abstract record BoxEvent;

    public sealed record Sent : BoxEvent;

    [RedisName("row")]
    public sealed record Row(int Grams);

    [RedisName("summary")]
    public sealed record Summary(long Grams);

    [RedisName("city-row")]
    public sealed record CityRow(CityId City);

    [RedisName("wide")]
    public sealed record Wide(
        int Count, decimal? Price, DateTimeOffset At, Size Size, CityId City, List<Row> Lines, Dictionary<string, string> Notes,
        Shape Shape, Wide? Parent);

    [JsonDerivedType(typeof(Circle), "circle")]
    [JsonDerivedType(typeof(Dot), "dot")]
    public abstract record Shape;

    public sealed record Circle(double Radius) : Shape;

    public sealed record Dot : Shape;

    [JsonConverter(typeof(CityIdConverter))]
    public readonly record struct CityId(string Value);

    public sealed class CityIdConverter : JsonConverter<CityId>
    {
        public override CityId Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
            => new(reader.GetString()!);

        public override void Write(Utf8JsonWriter writer, CityId value, JsonSerializerOptions options)
            => writer.WriteStringValue(value.Value);
    }
}
