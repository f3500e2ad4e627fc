using System.Text.Json.Nodes;
using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Commits.Serialization;

/// <summary>Tests that a write keeps what it was given, and that a later release can read it anywhere.</summary>
[Trait("Speed", "Fast")]
public sealed class KeptValueTests : TestHosts
{
    private const string Iban = "DE02120300000000202051";

    private readonly InMemoryRedis _redis = new(new FakeTimeProvider());

    [Fact]
    public async Task Getter_that_masks_its_value_is_refused_in_records_and_events()
    {
        await AssertRefusedAsync(new Payee(Iban), "$.value.iban");
        await AssertRefusedAsync(new List<Payee> { new(Iban) }, "$.value[0].iban");
        await AssertRefusedAsync(new MaskedField { Iban = Iban }, "$.value.iban");
        await AssertRefusedAsync(new MaskedList([Iban]), "$.value.ibans[0]");

        async Task AssertRefusedAsync<T>(T value, string path)
        {
            var store = await StoreOfAsync<Box<T>>();
            var box = new Box<T>(value);

            var asRecord = await Assert.ThrowsAsync<InvalidOperationException>(() => store.WriteAsync(tx => tx.Set("a", box)));
            var asEvent = await Assert.ThrowsAsync<InvalidOperationException>(() => store.WriteAsync(tx => tx.Publish(box)));

            Assert.Contains($"{path} when it reads it. A getter must", asRecord.Message, StringComparison.Ordinal);
            Assert.Equal(asRecord.Message, asEvent.Message);
            Assert.DoesNotContain(Iban, asRecord.Message, StringComparison.Ordinal);
            Assert.Null(await store.GetAsync<Box<T>>("a"));
        }
    }

    [Fact]
    public async Task Getter_that_loses_nothing_is_accepted()
    {
        var store = await StoreOfAsync<Cart>();

        await store.WriteAsync(tx => tx.Set("a", new Cart(["b", "a"], price: 1.5m, note: null)));

        var cart = await store.GetAsync<Cart>("a");
        Assert.Equal(["b", "a"], cart!.Items);
        Assert.Equal((1.5m, ""), (cart.Price, cart.Note));
    }

    [Fact]
    public async Task Only_a_type_with_a_written_getter_needs_the_check()
    {
        await StartAsync();
        var json = Get<DeploymentRoot>().Types.Records.Json;

        Assert.False(GetterCheck.IsNeededFor(json.GetTypeInfo<Ticket>()));
        Assert.False(GetterCheck.IsNeededFor(json.GetTypeInfo<KeyValuePair<string, int>>()));
        Assert.True(GetterCheck.IsNeededFor(json.GetTypeInfo<Cart>()));
    }

    [Fact]
    public async Task Local_times_of_another_zone_stay_readable_after_a_property_is_added()
    {
        // This has the JSON of DateTime.Now in a zone in which no test machine is.
        var opened = new DateTimeOffset(2027, 1, 8, 9, 0, 0, TimeSpan.FromMinutes(541)).AddTicks(1230);
        var old = await StoreOfAsync<TicketAbroad>();
        await old.WriteAsync(tx => tx.Set("a", new TicketAbroad(opened, new() { [opened] = 1, [opened.AddDays(1)] = 2 })));
        var current = await StoreOfAsync<Ticket>();

        await current.TransactAsync(async tx => tx.Set("a", (await tx.GetAsync<Ticket>("a"))! with { Priority = 1 }));

        var ticket = await current.GetAsync<Ticket>("a");
        Assert.Equal((opened.UtcDateTime, 1), (ticket!.OpenedAt.ToUniversalTime(), ticket.Priority));
        Assert.Equal(2, ticket.Visits[opened.AddDays(1).LocalDateTime]);
    }

    [Theory]
    [InlineData("2027-01-08T09:00:00+01:00", "2027-01-08T08:00:00Z", true)]
    [InlineData("2027-01-08T09:00:00.5+01:00", "2027-01-08T03:00:00.5-05:00", true)]
    [InlineData("2027-01-08T09:00:00+01:00", "2027-01-08T09:00:00+00:00", false)]
    [InlineData("2027-01-08T09:00:00.0000001Z", "2027-01-08T09:00:00Z", false)]
    [InlineData("2027-01-08T09:00:00", "2027-01-08T09:00:00+00:00", false)]
    public void Times_are_the_same_only_if_they_are_the_same_instant(string stored, string copy, bool areSame)
    {
        var loss = JsonComparison.FindLoss(JsonNode.Parse($"""["x","{stored}"]"""), JsonNode.Parse($"""["{copy}","x"]"""));

        Assert.Equal(areSame, loss is null);
    }

    [Fact]
    public async Task Type_of_another_library_is_refused_with_the_advice_to_add_its_converter()
    {
        await AssertRefusedAsync(Cronos.CronExpression.Daily, "CronExpression comes from Cronos");
        await AssertRefusedAsync(new System.Numerics.Complex(1, 2), "Complex comes from System.Runtime.Numerics");

        async Task AssertRefusedAsync<T>(T value, string origin)
        {
            var store = await StoreOfAsync<Account>();

            var refusal = Assert.Throws<InvalidOperationException>(() => new Schema(typeof(Box<T>), ((RedisStore)store).Records.Json)
                .SerializeChecked(new Box<T>(value)));

            Assert.Contains($"{origin}. Add the JSON converter of that type", refusal.Message, StringComparison.Ordinal);
        }
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    private Task<IRedisStore> StoreOfAsync<T>()
        where T : class
        => StoreAsync(redis => redis.Record<T>(record => record.Name("kept")).ConfigureEvent<T>(options => options.Name = "kept"));

    private sealed record Box<T>(T Value);

    [RedisName("ticket")]
    private sealed record TicketAbroad(DateTimeOffset OpenedAt, Dictionary<DateTimeOffset, int> Visits);

    [RedisName("ticket")]
    private sealed record Ticket(DateTime OpenedAt, Dictionary<DateTime, int> Visits, int Priority = 0);

    private sealed class Payee(string iban)
    {
        private readonly string _iban = iban;

        public string Iban => $"****{_iban[^4..]}";
    }

    private sealed class MaskedField
    {
        public required string Iban { get => $"****{field[^4..]}"; init; }
    }

    private sealed class MaskedList(string[] ibans)
    {
        private readonly List<string> _ibans = [.. ibans];

        public string[] Ibans => [.. _ibans.Select(iban => iban[^4..])];
    }

    [RedisName("cart")]
    private sealed class Cart(IReadOnlyList<string> items, decimal price, string? note)
    {
        private readonly List<string> _items = [.. items ?? []];
        private readonly long _price = (long)(price * 100);
        private readonly string? _note = note;

        public IReadOnlyList<string> Items => _items.AsReadOnly();

        public decimal Price => _price / 100m;

        public string Note => _note ?? "";
    }
}
