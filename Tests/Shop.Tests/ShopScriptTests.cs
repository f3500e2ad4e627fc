using AspireRedis.Coordination;
using AspireRedis.Inventory.Reservations;
using AspireRedis.Inventory.Sales;
using AspireRedis.Orders;
using AspireRedis.Testing;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests;

/// <summary>Tests each of the shop's scripts in isolation, without the checks in the services.</summary>
public sealed class ShopScriptTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData(null, true)]
    // The order has already been closed.
    [InlineData("closed", false)]
    // The server rejects the event.
    [InlineData("events", false)]
    // A failover has lost the reservation's receipt.
    [InlineData("unreserved", false)]
    public async Task Order_and_its_event_are_stored_together_or_not_at_all(string? obstacle, bool isPlaced)
    {
        await using var connection = await ConnectionMultiplexer.ConnectAsync(redis.ConnectionString);
        var database = connection.GetDatabase();
        RedisKey Key(string name) => $"{obstacle}:{name}";
        if (obstacle is "closed" or "events")
        {
            await database.StringSetAsync(Key(obstacle), "in the way");
        }
        RedisKey[] keys = [Key("order"), Key("closed"), Key("events"), Key("unsettled"), Key("customer"),
            .. obstacle == "unreserved" ? [Key("receipt")] : Array.Empty<RedisKey>()];

        await Record.ExceptionAsync(() => database.ScriptEvaluateAsync(
            RedisScript.Load<OrderStore>("place-order").Text, keys, ["1", "", 2, "placed_at", 1, "event_id", "1-placed"]));

        Assert.Equal(isPlaced, await database.KeyExistsAsync(Key("order")));
        Assert.Equal(isPlaced, await database.KeyTypeAsync(Key("events")) == RedisType.Stream);
    }

    [Fact]
    public async Task Batch_counts_each_sale_once_and_skips_returned_items()
    {
        await using var connection = await ConnectionMultiplexer.ConnectAsync(redis.ConnectionString);
        var database = connection.GetDatabase();
        await database.HashSetAsync("lamp", [new("on_hand", 10), new("reserved", 6)]);
        await database.StringSetAsync("corrupt", "not a hash");
        foreach (var order in (string[])["a", "b", "returned"])
        {
            await database.HashSetAsync($"lamp:{order}", "quantity", 2);
        }
        await database.ScriptEvaluateAsync(
            RedisScript.Load<ReservationStore>("give-items-back").Text, ["lamp", "lamp:returned", "deadlines"], [1, "returned", 600_000]);

        await Assert.ThrowsAsync<RedisServerException>(() => CountAsync("lamp:a", "corrupt:a"));
        await CountAsync("lamp:a", "lamp:b", "lamp:a", "lamp:returned", "lamp:expired");
        await CountAsync("lamp:b");

        Assert.Equal([6, 0, 4], (await database.HashGetAsync("lamp", ["on_hand", "reserved", "sold"])).Select(value => (int)value));

        Task CountAsync(params string[] reservations) => database.ScriptEvaluateAsync(RedisScript.Load<SalesProjection>("count-sales").Text,
            [.. reservations.SelectMany(key => new RedisKey[] { key.Split(':')[0], key, "deadlines" })],
            [.. reservations.SelectMany(key => new RedisValue[] { 2, 600_000, key })]);
    }

    [Fact]
    public async Task Reservation_never_takes_more_items_than_are_in_stock()
    {
        await using var connection = await ConnectionMultiplexer.ConnectAsync(redis.ConnectionString);
        var database = connection.GetDatabase();
        await database.HashSetAsync("product", [new("name", "Mug"), new("price", 1), new("on_hand", 3), new("reserved", 0)]);
        var script = RedisScript.Load<ReservationStore>("take-items").Text;

        Assert.Equal(["taken", "short", "taken", "short"], [await TakeAsync(2), await TakeAsync(2), await TakeAsync(1), await TakeAsync(1)]);
        Assert.Equal(3, (int)await database.HashGetAsync("product", "reserved"));

        async Task<string> TakeAsync(int quantity)
        {
            var order = Guid.NewGuid().ToString("N");
            return (string)(await database.ScriptEvaluateAsync(script, ["deadlines", "product", $"taken:{order}"],
                [order, 60_000, "mug", quantity, "", 1]))[0]!;
        }
    }
}
