using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Coordination.Tests.Features.Releases.Shapes.Support;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases.Shapes;

/// <summary>Tests how a service is judged by the shapes that it has stored, beyond the table of <see cref="ClassChangeTests"/>.</summary>
public sealed class WriterTests(RedisFixture servers) : ReleaseHosts, IClassFixture<RedisFixture>
{
    [JsonConverter(typeof(JsonNumberEnumConverter<Size>))]
    public enum Size
    {
        Small,
        Large,
    }

    [JsonConverter(typeof(JsonNumberEnumConverter<ShiftedSize>))]
    public enum ShiftedSize
    {
        Small,
        Medium,
        Large,
    }

    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }

    [Fact]
    public async Task Renamed_enum_member_is_refused_and_with_its_stored_name_each_record_stays_in_its_list()
    {
        await RunAsync(1, AddBills<Status>, host => host.Store().WriteAsync(
            tx => Enumerable.Range(1, 20).ToList().ForEach(id => tx.Set(id, new Bill<Status>(Status.Open)))));

        var refusal = await Assert.ThrowsAsync<ReleaseRefusedException>(() => DeployAsync(2, AddBills<RenamedStatus>));
        var next = await DeployAsync(3, AddBills<RenamedStatusWithName>);

        var unpaid = next.Store().Query(Bills<RenamedStatusWithName>.ByStatus, RenamedStatusWithName.Unpaid);
        Assert.Equal(20, (await unpaid.ToPageAsync()).Items.Count);
        Assert.Equal(20, await unpaid.CountAsync());
        Assert.Contains("add [JsonStringEnumMemberName(\"Open\")]. Otherwise, keep", refusal.Message, StringComparison.Ordinal);

        static void AddBills<T>(RedisCoordinationBuilder redis)
            where T : struct
            => redis.Record<Bill<T>>(record => record.Name("bill").Index(Bills<T>.ByStatus));
    }

    [Fact]
    public async Task Release_that_starts_right_after_the_first_write_is_compared_although_no_record_has_the_dropped_member()
    {
        var old = await DeployAsync(1);
        await old.Store().WriteAsync(tx => tx.Set("1", new Invoice(Status.Open)));

        var difference = await RefuseAsync(2, redis => redis.Record<OpenInvoice>(_ => { }));

        Assert.Contains("It drops the enum member 'Paid' of $.status.", difference, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Member_that_shifts_the_numbers_of_an_enum_is_refused()
    {
        await RunAsync(1, Add<Bill<Size>>, Write(new Bill<Size>(Size.Large)));

        Assert.Contains("Declare it as Large = 1.", await RefuseAsync(2, Add<Bill<ShiftedSize>>), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Sample_excuses_a_converter_that_reads_the_stored_values_but_not_one_that_fails()
    {
        await RunAsync(1, Add<Bill<string>>, Write(new Bill<string>("open")));

        var difference = await RefuseAsync(2, Add<Bill<Counter>>);
        var next = await DeployAsync(3, Add<Bill<Label>>);

        Assert.Equal(new Label("open"), (await next.Store().GetAsync<Bill<Label>>("1"))!.Status);
        Assert.Contains("It converts $.status in another way.", difference, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Recursive_class_and_a_union_that_takes_over_a_number_only_allow_more()
    {
        await RunAsync(1, Add<Tree<int>>, Write(new Tree<int>(1, [new Tree<int>(2, [])])));

        var next = await DeployAsync(2, Add<Tree<NumberOrText>>);

        Assert.Equal(2L, (await next.Store().GetAsync<Tree<NumberOrText>>("1"))!.Children[0].Value.Value);
        Assert.Contains("It changes $.value from Int32 to Int16.", await RefuseAsync(3, Add<Tree<short>>), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Upcast_of_records_can_be_deleted_only_after_the_migration()
    {
        await RunAsync(1, Add<Bill<int>>, Write(new Bill<int>(7)));
        var withUpcast = await DeployAsync(2, redis => AddSecond(redis).Record<Bill<string>>(
            record => record.Upcast<Bill<int>>(1, old => new($"{old.Status}"))));

        var difference = await RefuseAsync(3, redis => AddSecond(redis));
        var store = withUpcast.Services.Deployment().Store;
        await new Migration(store, store.Records.Of<Bill<string>>()).ContinueAsync(Eventually.DefaultBound, default);
        var last = await DeployAsync(3, redis => AddSecond(redis));

        Assert.Equal(new Bill<string>("7"), await last.Store().GetAsync<Bill<string>>("1"));
        Assert.Contains("You can delete the upcast when the migration has finished.", difference, StringComparison.Ordinal);

        static RedisCoordinationBuilder AddSecond(RedisCoordinationBuilder redis)
            => redis.Record<Bill<string>>(record => record.Name("bill").Version(2));
    }

    [Fact]
    public async Task Publisher_without_a_declaration_is_compared_and_needs_no_upcast_for_a_new_version()
    {
        var former = OtherAssembly.Declare<SeatProperties>("Cinema", "Cinema.SeatSold", "seat-sold");
        await RunAsync(1, workAsync: host => host.Store().WriteAsync(tx => tx.Publish(Activator.CreateInstance(former)!)));

        var difference = await RefuseAsync(2);
        await RunAsync(3, redis => redis.ConfigureEvent<SeatSold>(options => options.Version = 2));

        Assert.Contains("[JsonPropertyName(\"holder\")]", difference, StringComparison.Ordinal);
        Assert.EndsWith("If this service no longer uses the class, add redis.Removed(\"seat-sold@v1\").", difference, StringComparison.Ordinal);
        await RunAsync(4, redis => redis.Removed("seat-sold@v1"));
        await RunAsync(5);
    }

    [Fact]
    public async Task Renamed_property_in_a_history_is_refused_and_its_upcast_stays_until_the_version_is_removed()
    {
        await RunAsync(1, AddPurse<Discounted>, host => AppendAsync(host, new Discounted(80)));

        await RefuseAsync(2, AddPurse<Rebated>);
        var withoutUpcast = await RefuseAsync(3, AddSecond);
        var next = await DeployAsync(4, redis =>
        {
            AddSecond(redis);
            redis.ConfigureEvent<Rebated>(options => options.Upcast<Discounted>(1, old => new Rebated(old.Amount, old.Discount)));
        });
        await AppendAsync(next, new Rebated(25, 5));

        var history = await next.Store().ReadHistoryAsync<Tally>("ann").Select(entry => entry.Event).ToListAsync();
        Assert.Equal([new Rebated(80), new Rebated(25, 5)], history);
        Assert.Contains("add redis.Removed(\"deposited@v1\") instead", withoutUpcast, StringComparison.Ordinal);
        await next.Store().WriteAsync(tx => tx.Delete<Tally>("ann"));
        await RefuseAsync(5, AddSecond);
        await RunAsync(5, redis => AddSecond(redis.Removed("deposited@v1")));

        static void AddSecond(RedisCoordinationBuilder redis)
        {
            AddPurse<Rebated>(redis);
            redis.ConfigureEvent<Rebated>(options => options.Version = 2);
        }
    }

    [Fact]
    public async Task State_of_a_history_may_change_freely_except_for_the_names_that_its_indexes_store()
    {
        await RunAsync(1, AddState(new Bill<Status>(Status.Open)), host => host.Store().TransactAsync(
            tx => tx.AppendAsync<Bill<Status>>("1", new Sent("Oslo"))));

        var difference = await RefuseAsync(2, AddState(new Bill<RenamedStatus>(RenamedStatus.Unpaid)));
        var next = await DeployAsync(3, AddState(new Tally(1)));

        Assert.Equal(new Tally(1), await next.Store().GetAsync<Tally>("1"));
        Assert.Contains("Otherwise, add .Version(2) to redis.Record<", difference, StringComparison.Ordinal);

        static Action<RedisCoordinationBuilder> AddState<T>(T state)
            where T : class
            => redis => redis.Record<T>(record => record.Name("bill").StartsWith<Sent>(_ => state));
    }

    [Fact]
    public async Task Start_from_an_outbox_keeps_the_property_that_the_instance_with_the_saga_lacks()
    {
        var old = await DeployAsync(1, redis => redis.AddSaga<Plain<Size, int>>(
            saga => saga.Name("trip").WaitFor<Sent>("sent", Timeout.InfiniteTimeSpan)));
        var next = await DeployAsync(2, redis => redis.AddSaga<WithDefault<Size>>(saga => saga.Name("trip")));

        await next.Store().WriteAsync(tx => tx.SendStart("1", new WithDefault<Size>(8, "toys")));

        await Eventually.TrueAsync(async () => await old.Store().GetAsync<Plain<Size, int>>("1") is not null, "the saga has started");
        await old.Store().WriteAsync(tx => tx.Set("1", new Plain<Size, int>(9)));
        Assert.Equal(new WithDefault<Size>(9, "toys"), await next.Store().GetAsync<WithDefault<Size>>("1"));
    }

    [Fact]
    public async Task First_release_after_format_4_is_judged_by_a_sample_and_stores_the_shapes()
    {
        await RunAsync(1, Add<Discounted>, Write(new Discounted(10, 3)));
        await ReplaceShapesAsync(new Fact(Fact.Paths, "bill", "1", "$.amount\n$.discount"));

        var unreadable = await RefuseAsync(2, Add<Renamed>);
        var dropped = await RefuseAsync(2, Add<Plain<Size, int>>);
        await RunAsync(2, Add<Discounted>);
        var narrowed = await RefuseAsync(3, Add<NarrowDiscounted>);

        Assert.Contains("most of the records 'bill' would be unreadable", unreadable, StringComparison.Ordinal);
        Assert.Contains("It drops $.discount.", dropped, StringComparison.Ordinal);
        Assert.Contains("It changes $.amount from Int32 to Int16.", narrowed, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Shape_is_a_stored_format()
    {
        await RunAsync(1, Add<Invoice>, Write(new Invoice(Status.Open)));

        var written = Assert.Single(await ReadFactsAsync(), fact => fact.Kind == Fact.Written);

        const string Types = """[{"kind":"object","properties":{"status":{"type":1}}},{"kind":"enum","members":{"Open":"","Paid":""}}]""";
        var content = JsonElement.Parse(written.Stream);
        Assert.Equal(("Record{bill{", "1"), (written.Name, written.Value));
        Assert.Equal(Types, content.GetProperty("shape").GetProperty("types").GetRawText());
        Assert.Equal(ClassName.Of(typeof(Invoice)), content.GetProperty("class").GetString());
    }

    private static string FactsKey => new UserKeys("default").GroupsOf("releases:Cinema");

    private static void Add<T>(RedisCoordinationBuilder redis)
        where T : class
        => redis.Record<T>(record => record.Name("bill"));

    private static Func<IHost, Task> Write<T>(T value)
        where T : class
        => host => host.Store().WriteAsync(tx => tx.Set("1", value));

    private static void AddPurse<T>(RedisCoordinationBuilder redis)
        where T : class, IValue => redis
        .ConfigureEvent<T>(options => options.Name = "deposited")
        .Record<Tally>(record => record.StartsWith<T>(_ => new Tally(1)).Fold<T>((tally, _) => new Tally(tally.Count + 1)));

    private static Task<long> AppendAsync(IHost host, object happened)
        => host.Store().TransactAsync(tx => tx.AppendAsync<Tally>("ann", happened));

    private async Task<List<Fact>> ReadFactsAsync()
    {
        var texts = (object?[])(await servers.Redis.OnEachPrimaryAsync("HVALS", FactsKey))[0]!;
        return [.. texts.Select(text => Fact.Parse($"{text}")!)];
    }

    private async Task ReplaceShapesAsync(Fact earlier)
    {
        var shapes = (await ReadFactsAsync()).Where(fact => fact.Kind is Fact.Written or Fact.Read);
        await servers.Redis.OnEachPrimaryAsync(["HDEL", FactsKey, .. shapes.Select(fact => fact.Field)]);
        await servers.Redis.OnEachPrimaryAsync("HSET", FactsKey, earlier.Field, earlier.Text);
    }

    public sealed record Bill<T>(T Status);

    public sealed record Tree<T>(T Value, List<Tree<T>> Children);

    [RedisName("amount")]
    public sealed record NarrowDiscounted(short Amount, int Discount = 0);

    public union NumberOrText(long, string);

    [RedisName("invoice-with-status")]
    public sealed record Invoice(Status Status);

    [RedisName("invoice-with-status")]
    public sealed record OpenInvoice(LessStatus Status);

    [RedisName("seat-sold")]
    public sealed record SeatSold(string Buyer = "");

    [JsonConverter(typeof(Converter))]
    public sealed record Label(string Text)
    {
        private sealed class Converter : JsonConverter<Label>
        {
            public override Label Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
                => new(reader.GetString()!);

            public override void Write(Utf8JsonWriter writer, Label value, JsonSerializerOptions options)
                => writer.WriteStringValue(value.Text);
        }
    }

    [JsonConverter(typeof(Converter))]
    public sealed record Counter(int Number)
    {
        private sealed class Converter : JsonConverter<Counter>
        {
            public override Counter Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
                => new(reader.GetInt32());

            public override void Write(Utf8JsonWriter writer, Counter value, JsonSerializerOptions options)
                => writer.WriteNumberValue(value.Number);
        }
    }

    private static class Bills<T>
        where T : struct
    {
        public static RecordIndex<Bill<T>, T> ByStatus { get; } = new("by-status", bill => bill.Status);
    }
}
