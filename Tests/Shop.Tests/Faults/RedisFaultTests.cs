using System.Net;
using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Faults;

/// <summary>A shop on a Sentinel deployment whose servers tests may kill and suspend.</summary>
public sealed class FaultyShopFixture() : OwnShopFixture(() => ShopSystem.StartAsync(
    new() { Replicas = 2 },
    // Reservations must not expire during an outage.
    KeyValuePair.Create("Reservations__UnplacedOrderTimeout", (string?)"00:10:00")));

public sealed class RedisFaultTests(FaultyShopFixture fixture) : IClassFixture<FaultyShopFixture>, IAsyncLifetime
{
    private readonly ShopSystem _shop = fixture.Shop;

    public async ValueTask InitializeAsync() => await _shop.WaitUntilWorkingAsync();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task Shop_keeps_acknowledged_orders_and_accepts_new_ones_after_the_primary_dies()
    {
        var sku = await _shop.NewProductAsync(stock: 100);
        var before = await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => _shop.PlaceOrderAsync(OrderRequest.For(sku))));
        var primary = await _shop.Redis.CurrentPrimaryAsync();

        _shop.Redis[primary].Kill();
        try
        {
            var after = await OrderAfterFailoverAsync(sku);

            // Some Sentinels may discover the new primary later than the services.
            await _shop.Redis.WaitForPrimaryOtherThanAsync(primary);
            foreach (var answer in before.Append(after))
            {
                await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
            }
        }
        finally
        {
            await _shop.Redis[primary].StartAsync();
        }
        await _shop.Redis.WaitUntilCompleteAsync();
    }

    [Fact]
    public async Task Order_gets_503_instead_of_a_final_rejection_while_replicas_are_frozen()
    {
        var sku = await _shop.NewProductAsync(stock: 0);
        var key = Guid.NewGuid().ToString();
        var replicas = await ReplicasAsync();

        replicas.ForEach(replica => replica.Freeze());
        try
        {
            using var uncertain = await _shop.PostOrderAsync(OrderRequest.For(sku), key);
            await uncertain.AssertProblemAsync(HttpStatusCode.ServiceUnavailable);
        }
        finally
        {
            replicas.ForEach(replica => replica.Thaw());
        }
        await _shop.Redis.WaitUntilCompleteAsync();

        using var refused = await _shop.PostOrderAsync(OrderRequest.For(sku), key);
        await refused.AssertProblemAsync(HttpStatusCode.Conflict);
    }

    [Fact]
    public async Task Order_gets_503_while_no_replica_is_available_and_is_placed_once_on_retry()
    {
        var sku = await _shop.NewProductAsync(stock: 5);
        var key = Guid.NewGuid().ToString();
        var replicas = await ReplicasAsync();

        replicas.ForEach(replica => replica.Freeze());
        try
        {
            using var refused = await _shop.PostOrderAsync(OrderRequest.For(sku), key);
            await refused.AssertProblemAsync(HttpStatusCode.ServiceUnavailable);
            Assert.NotNull(refused.Headers.RetryAfter);
        }
        finally
        {
            replicas.ForEach(replica => replica.Thaw());
        }
        await _shop.Redis.WaitUntilCompleteAsync();

        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(sku), key);
        Assert.Equal(answer.OrderId, (await _shop.PlaceOrderAsync(OrderRequest.For(sku), key)).OrderId);
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        Assert.Equal(4, await _shop.StockAsync(sku));
        await _shop.WaitForUnitsSoldAsync(sku, 1);
    }

    private async Task<OrderAnswer> OrderAfterFailoverAsync(string sku)
    {
        var key = Guid.NewGuid().ToString();
        OrderAnswer? after = null;
        await Eventually.HoldsAsync(
            async () => after = await _shop.PlaceOrderAsync(OrderRequest.For(sku), key), "an order is accepted after the failover",
            ShopSystem.LongBound);
        return after!;
    }

    private async Task<List<LocalServers.RedisProcess>> ReplicasAsync()
    {
        await _shop.Redis.WaitUntilCompleteAsync();
        var primary = await _shop.Redis.CurrentPrimaryAsync();
        return [.. _shop.Redis.Topology.Servers.Where(node => node != primary).Select(node => _shop.Redis[node])];
    }
}
