using System.Net;
using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Faults;

/// <summary>Tests a shop whose only Redis server stops and restarts.</summary>
public sealed class RedisOutageTests(SingleServerShopFixture fixture) : IClassFixture<SingleServerShopFixture>
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Services_report_a_Redis_outage_and_recover_automatically()
    {
        var sku = await _shop.NewProductAsync(stock: 10);
        var before = await _shop.PlaceOrderAsync(OrderRequest.For(sku));
        Assert.Equal("memory", before.Durability);
        await _shop.AssertConfirmedAndMailedOnceAsync(before.OrderId);
        ServiceInstance[] services = [_shop.OrdersInstance, _shop.InventoryInstance, _shop.WorkerInstance];
        var redis = _shop.Redis[_shop.Redis.Topology.Primary];

        // Stops the server gracefully, so that it keeps its data.
        await redis.StopAsync();
        await Task.WhenAll(services.Select(async service =>
        {
            await WaitForHealthAsync(service, HttpStatusCode.ServiceUnavailable);
            using var alive = await service.Http.GetAsync("/alive");
            Assert.Equal(HttpStatusCode.OK, alive.StatusCode);
        }));
        var key = Guid.NewGuid().ToString();
        // Sends the requests in parallel, because a service retries for several seconds before it responds with status 503.
        foreach (var response in await Task.WhenAll(
            _shop.PostOrderAsync(OrderRequest.For(sku)), _shop.PostOrderAsync(OrderRequest.For(sku), key),
            _shop.Orders.GetAsync($"/orders/{before.OrderId}"), _shop.Inventory.GetAsync($"/products/{sku}")))
        {
            using var answer = response;
            await response.AssertProblemAsync(HttpStatusCode.ServiceUnavailable);
            Assert.NotNull(response.Headers.RetryAfter);
        }

        await redis.StartAsync();
        await Task.WhenAll(services.Select(service => WaitForHealthAsync(service, HttpStatusCode.OK)));
        // The consumer groups must also reconnect. Otherwise, this order would not be settled.
        var after = await _shop.PlaceOrderAsync(OrderRequest.For(sku), key);
        await _shop.AssertConfirmedAndMailedOnceAsync(after.OrderId);
        await _shop.AssertConfirmedAndMailedOnceAsync(before.OrderId);
        Assert.Equal(8, await _shop.StockAsync(sku));
        await _shop.WaitForUnitsSoldAsync(sku, 2);
    }

    [Fact]
    public async Task New_orders_get_503_but_reads_still_work_when_Redis_is_out_of_memory()
    {
        var sku = await _shop.NewProductAsync(stock: 10);
        var before = await _shop.PlaceOrderAsync(OrderRequest.For(sku));
        await _shop.AssertConfirmedAndMailedOnceAsync(before.OrderId);
        await _shop.WaitUntilSettledAsync();

        await _shop.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", "1");
        try
        {
            using var refused = await _shop.PostOrderAsync(OrderRequest.For(sku));
            await refused.AssertProblemAsync(HttpStatusCode.ServiceUnavailable);
            Assert.Equal("confirmed", (await _shop.GetOrderAsync(before.OrderId)).Status);
            Assert.Equal(9, await _shop.StockAsync(sku));
        }
        finally
        {
            await _shop.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", "1gb");
        }
        Assert.Equal("confirmed", (await _shop.GetOrderAsync(before.OrderId)).Status);
        await _shop.AssertConfirmedAndMailedOnceAsync((await _shop.PlaceOrderAsync(OrderRequest.For(sku))).OrderId);
    }

    [Fact]
    public async Task Order_is_not_stored_without_its_event()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        var stream = _shop.StreamsOf(ShopSystem.OrderEvents).Single();
        // Redis rejects the event, because its key has the wrong type.
        await _shop.Database.ScriptEvaluateAsync("redis.call('RENAME', KEYS[1], KEYS[2]) redis.call('SET', KEYS[1], 1)", [stream, "aside"]);
        try
        {
            using var failed = await _shop.PostOrderAsync(OrderRequest.For(sku, userId: sku));
            await failed.AssertProblemAsync(HttpStatusCode.InternalServerError);
        }
        finally
        {
            await _shop.Database.KeyRenameAsync("aside", stream);
        }

        Assert.Empty((await _shop.ListOrdersAsync(sku)).Orders);
    }

    [Fact]
    public async Task Email_is_sent_once_even_when_Redis_is_out_of_memory()
    {
        var orderId = (await _shop.PlaceOrderAsync(OrderRequest.For(await _shop.NewProductAsync(stock: 1)))).OrderId;
        await _shop.WaitUntilSettledAsync();
        var request = await _shop.NewMailRequestAsync(orderId, "Another");
        var transaction = _shop.Database.CreateTransaction();
        _ = transaction.StreamAddAsync(_shop.StreamOf(ShopSystem.Mails, orderId), request);
        _ = transaction.ExecuteAsync("CONFIG", "SET", "maxmemory", "1");
        Assert.True(await transaction.ExecuteAsync());
        try
        {
            await _shop.WaitUntilSettledAsync();
        }
        finally
        {
            await _shop.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", "1gb");
        }

        var messageId = Assert.Single(_shop.MailsAbout(orderId), mail => mail.Subject == "Another").MessageId;
        Assert.Single(_shop.WorkerInstance.Running.Output.Split('\n'),
            line => line.Contains($"Sent email {messageId}", StringComparison.Ordinal));
    }

    private static Task WaitForHealthAsync(ServiceInstance service, HttpStatusCode status)
        => Eventually.HoldsAsync(
            async () =>
            {
                using var health = await service.Http.GetAsync("/health");
                Assert.Equal(status, health.StatusCode);
            },
            $"{service.Http.BaseAddress} has health {status}", ShopSystem.LongBound);
}
