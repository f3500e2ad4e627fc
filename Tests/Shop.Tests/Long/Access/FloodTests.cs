namespace AspireRedis.Shop.Tests.Long.Access;

public sealed class FloodTests(ShopFixture fixture) : FloodTestBase(fixture), IClassFixture<ShopFixture>
{
    [Fact]
    public Task Flood_of_2000_connections_does_not_block_the_orders_of_other_clients()
        => AssertServedAsync(attackers: 3000, connections: 2000, orders: 100);
}
