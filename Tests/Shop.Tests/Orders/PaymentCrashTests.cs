using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Orders;

namespace AspireRedis.Shop.Tests.Orders;

[Collection(nameof(ManualShop))]
public sealed class PaymentCrashTests(ManualShopFixture fixture)
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Payments_are_settled_once_even_if_their_service_is_killed_while_processing()
    {
        var sku = await _shop.NewProductAsync(stock: 5);
        string[] orderIds = [await _shop.PlaceUnpaidAsync(OrderRequest.For(sku)), await _shop.PlaceUnpaidAsync(OrderRequest.For(sku))];
        Assert.True(await _shop.TimeOutPaymentAsync(orderIds[1]));
        await _shop.WaitForStatusAsync(orderIds[1], "cancelled");
        var stream = _shop.StreamOf(ShopSystem.Payments, orderIds[0]);
        foreach (var orderId in orderIds)
        {
            await _shop.OrdersInstance.Get<IRedisStore>()
                .WriteAsync(tx => tx.Schedule(new PaymentResult(orderId, true, DateTimeOffset.UtcNow), TimeSpan.FromHours(1), orderId));
        }
        await _shop.OrdersInstance.StopAsync();
        await using var doomed = await _shop.StartProcessAsync(ShopSystem.OrdersApi);
        // A handler cannot change a locked order. The second one requests its refund, and then has to wait as well.
        var locks = Array.ConvertAll(orderIds, id => new StackExchange.Redis.RedisKey(RecordType.LockOf($"order:{{orders:0}}:{id}")));
        foreach (var (orderId, key) in orderIds.Zip(locks))
        {
            await _shop.Database.StringSetAsync(key, "a test", TimeSpan.FromMinutes(5));
            Assert.True(await _shop.FireTimerAsync(stream, $"payment-result:{orderId}"));
        }
        await Eventually.TrueAsync(async () => (await _shop.Database.StreamPendingAsync(stream, "payments")).PendingMessageCount == 2
            && (await _shop.EntriesAsync(ShopSystem.Payments, orderIds[1])).Any(e => e["event_type"] == "refund-requested"), "both wait");

        doomed.Kill();
        await _shop.Database.KeyDeleteAsync(locks);
        await _shop.OrdersInstance.StartAsync();

        await _shop.AssertConfirmedAndMailedOnceAsync(orderIds[0]);
        await _shop.WaitForStatusAsync(orderIds[1], "refunded");
        await _shop.AssertItemsAsync(sku, available: 4, sold: 1);
    }
}
