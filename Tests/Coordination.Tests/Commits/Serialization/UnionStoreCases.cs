using System.Collections.Concurrent;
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
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => Store.GetAsync<Vehicle>("a"));
        Assert.Contains("add [RedisName(\"vehicle\")] to Vehicle", refusal.Message, StringComparison.Ordinal);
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
}
