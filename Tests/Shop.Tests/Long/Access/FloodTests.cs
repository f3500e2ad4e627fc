namespace AspireRedis.Shop.Tests.Long.Access;

public sealed class FloodTests(ShopFixture fixture) : FloodTestBase(fixture), IClassFixture<ShopFixture>
{
    [Fact]
    public Task Two_thousand_hostile_connections_do_not_stop_the_orders_of_others()
        => AssertServedAsync(attackers: 3000, connections: 2000, orders: 100);
}
