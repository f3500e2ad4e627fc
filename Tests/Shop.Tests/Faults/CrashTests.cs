using System.Net;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests.Faults;

public sealed class CrashTests(SingleServerShopFixture fixture) : IClassFixture<SingleServerShopFixture>
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Email_is_sent_once_by_another_worker_when_the_first_is_killed_while_sending()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        using var smtp = new SilentSmtpServer();
        await _shop.WorkerInstance.StopAsync();
        await using var doomed = await _shop.StartProcessAsync(ShopSystem.NotificationsWorker, smtp.Settings);
        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(sku));

        await smtp.WaitForConnectionAsync(ShopSystem.LongBound);
        var processId = doomed.ProcessId;
        doomed.Kill();

        // The killed consumer has read the event, but not acknowledged it.
        var pending = await _shop.Database.StreamPendingAsync(_shop.StreamOf(ShopSystem.Mails, answer.OrderId), "mailers");
        Assert.Equal(1, pending.PendingMessageCount);
        Assert.Contains($"-{processId}-", Assert.Single(pending.Consumers).Name, StringComparison.Ordinal);
        Assert.Empty(_shop.MailsAbout(answer.OrderId));

        await _shop.WorkerInstance.StartAsync();
        await _shop.WaitUntilSettledAsync();
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
    }

    [Fact]
    public async Task Acknowledged_orders_survive_an_order_service_crash_and_others_can_be_retried()
    {
        const int Count = 20;
        var sku = await _shop.NewProductAsync(Count);
        var keys = Enumerable.Range(0, Count).Select(_ => Guid.NewGuid().ToString()).ToArray();
        await using var doomed = await _shop.StartProcessAsync(ShopSystem.OrdersApi);

        var acknowledged = 0;
        var answers = await Task.WhenAll(keys.Select(async key =>
        {
            try
            {
                using var response = await _shop.PostOrderAsync(OrderRequest.For(sku), key, doomed.Http);
                if (response.StatusCode == HttpStatusCode.Created && Interlocked.Increment(ref acknowledged) == 5)
                {
                    doomed.Kill();
                }
                return (key, answer: await OrderAnswer.ReadAsync(response));
            }
            catch (HttpRequestException)
            {
                return (key, answer: null);
            }
        }));

        Assert.True(answers.Count(a => a.answer is not null) >= 5);
        List<string> placed = [];
        foreach (var (key, answer) in answers)
        {
            var repeated = await _shop.PlaceOrderAsync(OrderRequest.For(sku), key);
            Assert.Equal(answer?.OrderId ?? repeated.OrderId, repeated.OrderId);
            placed.Add(repeated.OrderId);
        }
        await _shop.AssertConfirmedAndMailedOnceAsync(placed);
        Assert.Equal(0, await _shop.StockAsync(sku));
        await _shop.WaitForUnitsSoldAsync(sku, Count);
    }

    [Fact]
    public async Task Inventory_service_reserves_nothing_when_killed_halfway_through_locking()
    {
        var sku = ShopSystem.NewSku();
        var (first, second) = ($"{sku}-a", $"{sku}-b");
        await _shop.PutProductAsync(first, stock: 5);
        await _shop.PutProductAsync(second, stock: 5);
        var orderId = ShopSystem.NewOrderId();
        OrderRequestLine[] lines = [new(first, 1), new(second, 1)];
        await using var doomed = await _shop.StartProcessAsync(ShopSystem.InventoryApi);
        // Acquires the lease with SET NX PX, as a simple client would.
        var leases = new RedisKey[] { _shop.Partitions.StockLockOf(first), _shop.Partitions.StockLockOf(second) };
        Assert.True(await _shop.Database.StringSetAsync(leases[1], "a test", TimeSpan.FromMinutes(5), When.NotExists));
        var reserving = _shop.ReserveAsync(orderId, lines, doomed.Http);
        await Eventually.TrueAsync(() => _shop.Database.KeyExistsAsync(leases[0]), "Inventory.Api holds the first lease");
        doomed.Kill();
        await Assert.ThrowsAsync<HttpRequestException>(() => reserving);

        Assert.Equal((5, 5), (await _shop.StockAsync(first), await _shop.StockAsync(second)));
        // Deletes both leases instead of waiting until they expire.
        await _shop.Database.KeyDeleteAsync(leases);
        using var repeated = await _shop.ReserveAsync(orderId, lines);
        Assert.True(repeated.StatusCode == HttpStatusCode.OK, await repeated.Content.ReadAsStringAsync());
        Assert.Equal((4, 4), (await _shop.StockAsync(first), await _shop.StockAsync(second)));
    }

    [Fact]
    public async Task Orders_are_accepted_while_workers_are_down_and_each_is_emailed_once_later()
    {
        const int Count = 20;
        var sku = await _shop.NewProductAsync(Count);
        await _shop.WorkerInstance.StopAsync();

        var answers = await Task.WhenAll(Enumerable.Range(0, Count)
            .Select(i => _shop.PlaceOrderAsync(OrderRequest.For(sku, email: $"late-{i}@example.org"))));
        foreach (var answer in answers)
        {
            await _shop.WaitForStatusAsync(answer.OrderId, "confirmed");
            Assert.Empty(_shop.MailsAbout(answer.OrderId));
        }

        await _shop.WorkerInstance.StartAsync();
        foreach (var (answer, i) in answers.Select((a, i) => (a, i)))
        {
            await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
            Assert.Single(_shop.MailsTo($"late-{i}@example.org"));
        }
        await _shop.WaitUntilSettledAsync();
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Retrying_an_order_completes_reservations_interrupted_by_an_inventory_crash()
    {
        const int Count = 20;
        var first = await _shop.NewProductAsync(Count);
        var second = await _shop.NewProductAsync(Count);
        var keys = Enumerable.Range(0, Count).Select(_ => Guid.NewGuid().ToString()).ToArray();
        var order = new OrderRequest("88", "anna@example.org", [new(first, 1), new(second, 1)]);
        await using var inventory = await _shop.StartProcessAsync(ShopSystem.InventoryApi);
        await using var orders = await _shop.StartAnotherAsync(
            ShopSystem.OrdersApi,
            new KeyValuePair<string, string?>("services__inventory-api__http__0", inventory.Http.BaseAddress!.ToString()));

        var statuses = Task.WhenAll(keys.Select(async (key, i) =>
        {
            using var response = await _shop.PostOrderAsync(order, key, orders.Http);
            if (i == 0)
            {
                inventory.Kill();
            }
            return response.StatusCode;
        }));
        Assert.All(await statuses, status => Assert.Contains(status,
            (HttpStatusCode[])[HttpStatusCode.Created, HttpStatusCode.ServiceUnavailable]));

        foreach (var key in keys)
        {
            // Retries, as a caller would after status 503.
            await Eventually.HoldsAsync(() => _shop.PlaceOrderAsync(order, key), "the order is accepted", ShopSystem.LongBound);
        }
        Assert.Equal(0, await _shop.StockAsync(first));
        Assert.Equal(0, await _shop.StockAsync(second));
        await _shop.WaitForUnitsSoldAsync(first, Count);
        await _shop.WaitUntilSettledAsync();
    }
}
