namespace AspireRedis.Shop.Tests.Long;

public sealed class ContentionTests(ShopFixture fixture) : ContentionTestBase(fixture), IClassFixture<ShopFixture>
{
    [Theory]
    [InlineData(1)]
    [InlineData(10)]
    public Task Two_hundred_simultaneous_buyers_get_exactly_the_items_in_stock(int stock) => AssertSoldOnceAsync(200, stock);
}
