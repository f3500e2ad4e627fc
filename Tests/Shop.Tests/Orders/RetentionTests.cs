using System.Net;
using System.Text;
using System.Text.RegularExpressions;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Orders;
using Microsoft.Extensions.Options;

namespace AspireRedis.Shop.Tests.Orders;

[Collection(nameof(ManualShop))]
public sealed class RetentionTests(ManualShopFixture fixture, ITestOutputHelper output)
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Unpaid_orders_are_kept_for_a_day_paid_ones_for_400_days_and_open_ones_forever()
    {
        var sku = await _shop.NewProductAsync(stock: 3);
        var request = OrderRequest.For(sku, userId: sku);
        var open = await _shop.PlaceUnpaidAsync(request);
        var (paid, declined) = (await PlaceAsync(request, isPaid: true), await PlaceAsync(request, isPaid: false));
        await _shop.WaitUntilSettledAsync();

        Assert.Equal([declined, paid, open], await OrdersAfterAsync(TimeSpan.FromHours(24)));
        Assert.Equal([paid, open], await OrdersAfterAsync(TimeSpan.FromHours(26)));
        Assert.Equal([paid, open], await OrdersAfterAsync(TimeSpan.FromDays(399)));
        Assert.Equal([open], await OrdersAfterAsync(TimeSpan.FromDays(401)));
        Assert.Empty(await _shop.KeysAsync($"*:{paid}"));

        async Task<IEnumerable<string>> OrdersAfterAsync(TimeSpan time)
        {
            await _shop.DeleteOldOrdersAsync(time);
            return (await _shop.ListOrdersAsync(sku)).Orders.Select(order => order.OrderId);
        }
    }

    [Fact]
    public async Task Shorter_retention_period_applies_to_existing_orders()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        await PlaceAsync(OrderRequest.For(sku, userId: sku), isPaid: true);
        var shorter = TimeSpan.FromDays(30);

        await _shop.DeleteOldOrdersAsync(TimeSpan.FromDays(29), shorter);
        Assert.Single((await _shop.ListOrdersAsync(sku)).Orders);
        await _shop.DeleteOldOrdersAsync(TimeSpan.FromDays(31), shorter);
        Assert.Empty((await _shop.ListOrdersAsync(sku)).Orders);
    }

    [Fact]
    public async Task Recurring_job_deletes_old_orders()
    {
        using var requested = await _shop.Orders.PostAsJsonAsync("/operations/api/jobs/run", new { name = "delete-old-orders" });

        Assert.Equal(HttpStatusCode.OK, requested.StatusCode);
        await Eventually.HoldsAsync(async () => Assert.True(
            await _shop.Orders.GetFromJsonAsync<Page<RecurringJobStatus>>("/operations/api/jobs?name=delete-old-orders")
                is { Items: [{ History: [{ Outcome: RecurringJobOutcome.Succeeded }, ..] }] }),
            "the job has run");
    }

    [Fact]
    public async Task Recurring_job_deletes_old_orders_even_when_Redis_is_out_of_memory()
    {
        var orderId = await PlaceAsync(OrderRequest.For(await _shop.NewProductAsync(stock: 1)), isPaid: false);
        await _shop.WaitUntilSettledAsync();
        var store = _shop.OrdersInstance.Get<IRedisStore>();
        var jobs = _shop.OrdersInstance.Get<IRecurringJobs>();
        await jobs.PauseAsync("delete-old-orders");
        await store.TransactAsync(async tx =>
        {
            var order = await tx.GetAsync<Order>(orderId);
            tx.Set(orderId, order! with { Steps = [new OrderStep(OrderStatus.Rejected, DateTimeOffset.UnixEpoch)] });
        });

        await _shop.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", "1");
        try
        {
            using var requested = await _shop.Orders.PostAsJsonAsync("/operations/api/jobs/run", new { name = "delete-old-orders" });

            Assert.Equal(HttpStatusCode.OK, requested.StatusCode);
            await Eventually.TrueAsync(async () => await store.GetAsync<Order>(orderId) is null, "the order is deleted");
        }
        finally
        {
            await _shop.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", "1gb");
            await jobs.ResumeAsync("delete-old-orders");
        }
    }

    [Fact]
    public async Task Operator_can_delete_a_settled_order_but_not_an_open_one()
    {
        var sku = await _shop.NewProductAsync(stock: 2);
        var request = OrderRequest.For(sku, userId: sku);
        var (paid, open) = (await PlaceAsync(request, isPaid: true), await _shop.PlaceUnpaidAsync(request));

        await _shop.DeleteOrderAsync(paid);
        using var refused = await _shop.Orders.DeleteAsync($"/orders/{open}");
        using var repeated = await _shop.Orders.DeleteAsync($"/orders/{paid}");

        await refused.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.OrderPlaced);
        await repeated.AssertProblemAsync(HttpStatusCode.NotFound, ProblemTypes.UnknownOrder);
        Assert.Equal([open], (await _shop.ListOrdersAsync(sku)).Orders.Select(order => order.OrderId));
    }

    [Fact]
    public async Task Deleting_an_order_removes_its_email_address_from_Redis()
    {
        var sku = await _shop.NewProductAsync(stock: 3);
        var request = OrderRequest.For(sku, email: "erase@example.org");
        string[] orderIds =
        [
            await PlaceAsync(request, isPaid: true, key: IdempotencyKey.Of(1)),
            await PlaceAsync(request, isPaid: false, key: IdempotencyKey.Of(2)),
        ];
        await PlaceAsync(OrderRequest.For(sku, email: "keep@example.org"), isPaid: true);
        await _shop.WaitUntilSettledAsync();

        await Task.WhenAll(orderIds.Select(_shop.DeleteOrderAsync));

        // A snapshot contains all data in memory, including stream entries that are only marked as deleted.
        await _shop.Database.ExecuteAsync("CONFIG", "SET", "rdbcompression", "no");
        await _shop.Database.ExecuteAsync("SAVE");
        var data = await File.ReadAllTextAsync(
            Path.Combine(_shop.Redis.Directory, _shop.Redis.Topology.Primary.Name, "dump.rdb"), Encoding.Latin1);
        Assert.Contains("keep@example.org", data, StringComparison.Ordinal);
        Assert.DoesNotContain(request.Email, data, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true, 3500)]
    [InlineData(false, 3000)]
    public async Task Order_takes_little_memory_and_leaves_no_permanent_key(bool isPaid, int maxBytes)
    {
        const int Count = 50;
        var request = OrderRequest.For(await _shop.NewProductAsync(stock: 1000));
        // Creates the keys that all orders share.
        await PlaceManyAsync();
        var before = await MeasureAsync();

        await PlaceManyAsync();

        var after = await MeasureAsync();
        var bytes = (after.Values.Sum(key => key.Bytes) - before.Values.Sum(key => key.Bytes)) / Count;
        output.WriteLine($"{bytes} bytes and {(after.Count - before.Count) / (double)Count} keys for each order");
        Assert.InRange(bytes, 1, maxBytes);
        await _shop.DeleteOldOrdersAsync(isPaid ? TimeSpan.FromDays(401) : TimeSpan.FromHours(26));
        Assert.All((await MeasureAsync()).Where(key => !before.ContainsKey(key.Key)),
            key => Assert.True(key.Value.TimeToLive <= TimeSpan.FromDays(1), $"{key}"));

        async Task PlaceManyAsync()
        {
            await Task.WhenAll(Enumerable.Range(0, Count).Select(_ => PlaceAsync(request, isPaid)));
            await _shop.WaitUntilSettledAsync();
        }

        async Task<Dictionary<string, (long Bytes, TimeSpan? TimeToLive)>> MeasureAsync()
        {
            var sizes = new Dictionary<string, (long, TimeSpan?)>();
            // Receipts, reports, locks, jobs and the state of groups do not belong to an order.
            const string Shared = "^commit:|^redis:|lock:|job[:-]|:owners$|:state:";
            foreach (var key in (await _shop.KeysAsync("*")).Where(key => !Regex.IsMatch(key, Shared)))
            {
                sizes[key] = ((long?)await _shop.Database.ExecuteAsync("MEMORY", "USAGE", key, "SAMPLES", "0") ?? 0,
                    await _shop.Database.KeyTimeToLiveAsync(key));
            }
            return sizes;
        }
    }

    [Fact]
    public async Task Startup_fails_if_order_retention_is_shorter_than_the_idempotency_period()
    {
        var error = await Assert.ThrowsAsync<OptionsValidationException>(
            () => _shop.StartAnotherAsync(ShopSystem.OrdersApi, KeyValuePair.Create("Orders__RetentionPeriod", (string?)"12:00:00")));

        Assert.Contains("RetentionPeriod", error.Message, StringComparison.Ordinal);
    }

    private async Task<string> PlaceAsync(OrderRequest request, bool isPaid, string? key = null)
    {
        var orderId = await _shop.PlaceUnpaidAsync(request, key);
        await (isPaid ? _shop.PayAsync(orderId) : _shop.DeclineAsync(orderId));
        await _shop.WaitForStatusAsync(orderId, isPaid ? "confirmed" : "rejected");
        return orderId;
    }
}
