using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using AspireRedis.Inventory.Reservations;
using AspireRedis.Inventory.Sales;
using AspireRedis.Orders;
using AspireRedis.Testing;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests;

/// <summary>
/// Tests that a repeated script always writes something. Since Redis 7.2, <c>WAIT</c> covers only writes from its own connection. The
/// writes of an earlier attempt may not have reached a replica. A repeated script that wrote nothing would therefore be acknowledged too
/// early.
/// </summary>
public sealed class DurableScriptTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly Dictionary<string, (Type Owner, RedisKey[] Keys, RedisValue[] Arguments)> s_scripts = new()
    {
        ["place-order"] = (typeof(OrderStore), ["order", "closed"], ["1", "", 0]),
        ["keep-key"] = (typeof(OrderStore), ["sold"], [60_000]),
        ["close-order"] = (typeof(OrderStore), ["order", "closed"], [60_000]),
        ["index-product"] = (typeof(ProductStore), ["index"], ["mug"]),
        ["change-stock"] = (typeof(ProductStore), ["product", "delivery"], [1, 10, 1, 60_000]),
        ["take-items"] = (typeof(ReservationStore), ["deadlines", "product", "taken"], ["1", 60_000, "mug", 1, "", 1]),
        ["count-sales"] = (typeof(SalesProjection), ["product", "sold", "deadlines"], [1, 60_000, "1:mug"]),
    };

    public static TheoryData<string> Names => [.. s_scripts.Keys];

    [Theory]
    [MemberData(nameof(Names))]
    public async Task A_script_that_finds_its_work_done_writes_something(string name)
    {
        await using var connection = await ConnectionMultiplexer.ConnectAsync($"{redis.ConnectionString},allowAdmin=true");
        var database = connection.GetDatabase();
        await database.HashSetAsync("order", "placed_at", 1);
        await database.HashSetAsync("product", [new("name", "Mug"), new("price", 1), new("on_hand", 5), new("reserved", 0)]);
        await database.HashSetAsync("sold", "quantity", 1);
        var (owner, keys, arguments) = s_scripts[name];
        var script = RedisScript.Load(owner, name).Text;
        var first = await database.ScriptEvaluateAsync(script, keys, arguments);
        var before = await ChangesAsync();

        var second = await database.ScriptEvaluateAsync(script, keys, arguments);

        Assert.NotEqual(before, await ChangesAsync());
        Assert.Equal($"{first}", $"{second}");

        async Task<long> ChangesAsync() => long.Parse((await connection.GetServers()[0].InfoAsync("persistence")).SelectMany(s => s)
            .First(f => f.Key == "rdb_changes_since_last_save").Value, CultureInfo.InvariantCulture);
    }
}
