using System.Collections.Concurrent;
using System.Text.Json.Serialization;
using AspireRedis.Coordination.Tests.Commits.Records;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Commits.Serialization;

/// <summary>Tests unions and closed hierarchies in records, events, folds and projections.</summary>
public abstract class UnionStoreCases : TestHosts
{
    [Fact]
    public async Task Unions_and_closed_classes_survive_in_a_record_and_in_an_event()
    {
        var handled = new ConcurrentQueue<Shipment>();
        await StartAsync(redis => redis.AddHandler<Shipment, RecordCases.Collector<Shipment>>("g").Services.AddSingleton(handled));
        Shipment[] shipments = [new(new Card("a"), 42, new Bike(3)), new(new Voucher("a"), "42", new Truck(3))];

        await Store.WriteAsync(tx =>
        {
            foreach (var (index, shipment) in shipments.Index())
            {
                tx.Set($"{index}", shipment);
                tx.Publish(shipment);
            }
        });

        Assert.Equal(shipments[0], await Store.GetAsync<Shipment>("0"));
        Assert.Equal(shipments[1], await Store.GetAsync<Shipment>("1"));
        await SoonAsync(async () => Assert.Equal(shipments, handled.OrderBy(shipment => shipment.Size.Value is string)));
    }

    [Fact]
    public async Task Closed_class_with_a_name_is_the_stored_type_of_its_derived_classes()
    {
        var handled = new ConcurrentQueue<Animal>();
        await StartAsync(redis => redis.AddHandler<Animal, RecordCases.Collector<Animal>>("g").Services.AddSingleton(handled));

        await Store.WriteAsync(tx =>
        {
            tx.Set("a", new Cat(9));
            tx.Publish(new Cat(7));
        });

        Assert.Equal(new Cat(9), await Store.GetAsync<Animal>("a"));
        await SoonAsync(async () => Assert.Equal([new Cat(7)], handled));
    }

    [Fact]
    public async Task Classes_below_a_closed_class_without_a_name_keep_their_own_names()
    {
        await StartAsync();

        await Store.WriteAsync(tx =>
        {
            tx.Set("a", new Bike(1));
            tx.Set("a", new Truck(2));
        });

        Assert.Equal(new Bike(1), await Store.GetAsync<Bike>("a"));
        Assert.Equal(new Truck(2), await Store.GetAsync<Truck>("a"));
#pragma warning disable AR0001 // The test needs a base class without a name.
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => Store.GetAsync<Vehicle>("a"));
#pragma warning restore AR0001
        Assert.Contains("add [RedisName(\"vehicle\")] to Vehicle", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Fold_and_projection_take_a_union_of_events_that_keep_their_own_names()
    {
        await StartAsync(redis => redis
            .Record<Trail>(record => record
                .StartsWith<Payment>(payment => new Trail($"{payment.Value}"))
                .Fold<Happening>((trail, change) => new Trail($"{trail.Text} {CaseOf(change)}")))
            .Record<TrailRow>(record => record.Projects<Trail>(new TrailRow(""), trail => trail
                .On<Happening>((row, e) => new TrailRow($"{row.Text} {CaseOf(e.Event)}".Trim())))));
        object[] events = [new Card("a"), new Voucher("b"), new Bike(1), new Truck(2), new Cat(3)];

        await Store.TransactAsync(async tx =>
        {
            await tx.AppendAsync<Trail>("t", events[0]);
            await tx.AppendAsync<Trail>("t", new Happening(new Payment(new Voucher("b"))));
            foreach (var happened in events[2..])
            {
                await tx.AppendAsync<Trail>("t", happened);
            }
        });

        var text = string.Join(' ', events);
        Assert.Equal(new Trail(text), await Store.GetAsync<Trail>("t"));
        Assert.Equal(events, await Store.ReadHistoryAsync<Trail>("t").Select(entry => entry.Event).ToArrayAsync());
        await SoonAsync(async () => Assert.Equal(new TrailRow(text), await Store.GetAsync<TrailRow>("t")));

        static object? CaseOf(Happening happening) => happening.Value is Payment payment ? payment.Value : happening.Value;
    }

    [Fact]
    public async Task Separate_folds_and_a_closed_class_replay_the_history_of_a_union()
    {
        var first = await StartAsync(redis => redis.Record<Trail>(record => record
            .StartsWith<Payment>(_ => new Trail(""))
            .Fold<Happening>((trail, _) => trail)));
        await Store.TransactAsync(async tx =>
        {
            await tx.AppendAsync<Trail>("t", new Card("a"));
            await tx.AppendAsync<Trail>("t", new Truck(2));
            await tx.AppendAsync<Trail>("t", new Bike(1));
        });
        await StopAndDisposeAsync(first);

        await StartAsync(redis => redis.Record<Trail>(record => record
            .Version(2)
            .StartsWith<Card>(card => new Trail(card.Id))
            .Fold<Vehicle>((trail, vehicle) => new Trail($"{trail.Text} {vehicle}"))
            .Fold<Bike>((trail, _) => new Trail($"{trail.Text} bike"))
            .Fold<Happening>((trail, _) => new Trail($"{trail.Text} other"))));

        Assert.Equal(new Trail($"a {new Truck(2)} bike"), await Store.GetAsync<Trail>("t"));
    }

    [Fact]
    public async Task Two_unions_with_a_fold_for_the_same_event_stop_the_start()
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(redis => redis.Record<Trail>(record => record
            .StartsWith<Card>(_ => new Trail(""))
            .Fold<Payment>((trail, _) => trail)
            .Fold<Happening>((trail, _) => trail))));

        Assert.Contains("Declare a function for Card itself", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Old_code_never_moves_an_unknown_property_to_another_derived_class()
    {
        var old = await StoreAsync(redis => redis.Record<OldDoor>(record => record.Name("door")));
        var current = await StoreAsync(redis => redis.Record<NewDoor>(record => record.Name("door")));
        await current.WriteAsync(tx => tx.Set("a", new NewLocked(Code: "1234")));

        await Assert.ThrowsAsync<InvalidDataException>(() => old.WriteAsync(tx => tx.Set("a", new OldOpen())));

        Assert.Equal(new NewLocked(Code: "1234"), await current.GetAsync<NewDoor>("a"));
    }

    protected abstract Task SoonAsync(Func<Task> assertions);

    [RedisName("card")]
    internal sealed record Card(string Id);

    [RedisName("voucher")]
    internal sealed record Voucher(string Id);

    internal union Payment(Card, Voucher);

    internal union Size(int, string);

    internal closed record Vehicle;

    [RedisName("bike")]
    internal sealed record Bike(int Size) : Vehicle;

    internal closed record Motorized : Vehicle;

    [RedisName("truck")]
    internal sealed record Truck(int Size) : Motorized;

    [RedisName("animal")]
    internal closed record Animal;

    [RedisName("cat")]
    internal sealed record Cat(int Lives) : Animal;

    internal union Happening(Payment, Vehicle, Animal);

    [RedisName("shipment")]
    private sealed record Shipment(Payment Payment, Size Size, Vehicle Vehicle);

    [RedisName("trail")]
    private sealed record Trail(string Text);

    [RedisName("trail-row")]
    private sealed record TrailRow(string Text);

    [JsonPolymorphic(TypeDiscriminatorPropertyName = "kind")]
    [JsonDerivedType(typeof(OldLocked), "locked")]
    [JsonDerivedType(typeof(OldOpen), "open")]
    private abstract record OldDoor;

    private sealed record OldLocked : OldDoor;

    private sealed record OldOpen : OldDoor;

    [JsonPolymorphic(TypeDiscriminatorPropertyName = "kind")]
    [JsonDerivedType(typeof(NewLocked), "locked")]
    private abstract record NewDoor;

    private sealed record NewLocked(string Code = "") : NewDoor;
}
