using System.Diagnostics;
using System.Net;
using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests.Topologies;

/// <summary>Tests a shop with four partitions, on any topology.</summary>
public abstract class PartitionedShopCases(ShopSystem shop)
{
    internal const int Partitions = 4;

    private readonly ShopSystem _shop = shop;

    internal static KeyValuePair<string, string?> Setting => new("Orders__Partitions", $"{Partitions}");

    [Fact]
    public async Task Orders_and_products_are_spread_over_the_partitions()
    {
        const int Count = 16;
        var (first, second) = (await NewProductInAsync(0, Count), await NewProductInAsync(1, Count));
        var declined = await _shop.NewProductAsync(stock: 2, price: 20_000);
        var placed = await Task.WhenAll(Enumerable.Range(0, Count).Select(i => _shop.PlaceOrderAsync(
            new OrderRequest($"user-{i % 5}", $"user-{i % 5}@example.org", [new(first, 1), new(second, 1)]),
            i % 2 == 0 ? IdempotencyKey.Of($"{i} of {first}") : null)));
        var rejected = await _shop.PlaceOrderAsync(OrderRequest.For(declined));

        await _shop.AssertConfirmedAndMailedOnceAsync(placed.Select(order => order.OrderId));
        await _shop.WaitForStatusAsync(rejected.OrderId, "rejected");
        await _shop.AssertItemsAsync(first, available: 0, sold: Count);
        await _shop.AssertItemsAsync(second, available: 0, sold: Count);
        await _shop.AssertItemsAsync(declined, available: 2);
        foreach (var order in placed)
        {
            Assert.True(await _shop.Database.KeyExistsAsync($"order:{{orders:{PartitionOf(order.OrderId)}}}:{order.OrderId}"));
        }
        Assert.True(await _shop.Database.KeyExistsAsync($"product:{{products:1}}:{second}"));
    }

    [Fact]
    public async Task No_email_is_lost_when_a_worker_is_killed_during_processing()
    {
        const int Count = 12;
        var sku = await _shop.NewProductAsync(2 * Count);
        using var smtp = new SilentSmtpServer();
        await using var doomed = await _shop.StartProcessAsync(ShopSystem.NotificationsWorker, smtp.Settings);
        await _shop.WorkerInstance.StopAsync();
        var before = await PlaceManyAsync(sku, Count);

        await smtp.WaitForConnectionAsync(ShopSystem.LongBound);
        doomed.Kill();
        var after = await PlaceManyAsync(sku, Count);
        await _shop.WorkerInstance.StartAsync();

        foreach (var orderId in before.Concat(after))
        {
            await _shop.AssertConfirmedAndMailedOnceAsync(orderId);
        }
        await _shop.WaitUntilSettledAsync();
        await _shop.WaitForUnitsSoldAsync(sku, 2 * Count);
    }

    [Fact]
    public async Task Dead_letter_of_a_partition_is_listed_and_requeued()
    {
        var orderId = await PlaceAsync(await _shop.NewProductAsync(stock: 1));
        await _shop.Database.StreamAddAsync($"{_shop.StreamOf(ShopSystem.Mails, orderId)}:dead",
        [
            new("dead_group", "mailers"), new("dead_entry_id", "1-1"), new("dead_reason", "failed in 30 deliveries"),
            new("dead_deliveries", 30), new("dead_at_ms", 1_700_000_000_000), new("dead_trace_id", ""), new("dead_stack_trace", ""),
            .. await _shop.NewMailRequestAsync(orderId, "Late"),
        ]);
        var overview = await _shop.Orders.GetFromJsonAsync<JsonElement>("/operations/api/overview");
        Assert.Equal(1, overview.GetProperty("streams").EnumerateArray().Sum(stream => stream.GetProperty("dead").GetInt64()));
        var page = await _shop.Orders.GetFromJsonAsync<JsonElement>($"/operations/api/events?state=dead&stream={ShopSystem.Mails}");
        var letter = Assert.Single(page.GetProperty("items").EnumerateArray());

        using var requeued = await _shop.Orders.PostAsJsonAsync(
            "/operations/api/dead-letters/requeue", new { stream = ShopSystem.Mails, id = letter.GetProperty("id") });

        Assert.Equal(HttpStatusCode.OK, requeued.StatusCode);
        await Eventually.TrueAsync(() => _shop.MailsAbout(orderId).Any(mail => mail.Subject == "Late"), "the email is sent");
    }

    [Fact]
    public async Task Order_across_partitions_reserves_nothing_if_a_product_sells_out_meanwhile()
    {
        var (first, second) = (await NewProductInAsync(0, stock: 10), await NewProductInAsync(1, stock: 1));
        var lease = await _shop.InventoryInstance.Get<ILeaseProvider>().AcquireAsync(_shop.Partitions.StockLockOf(first));
        var slower = _shop.PostOrderAsync(new OrderRequest("88", "anna@example.org", [new(first, 1), new(second, 1)]));
        await Eventually.TrueAsync(
            async () => (await _shop.OrdersInstance.Get<ILeaseInspector>().DescribeAsync(lease.Resource)).Waiting > 0, "the basket waits");

        await _shop.PlaceOrderAsync(OrderRequest.For(second));
        await lease.DisposeAsync();

        using var refused = await slower;
        await refused.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.OutOfStock);
        Assert.Equal(10, await _shop.StockAsync(first));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task Inventory_responds_before_its_caller_gives_up_while_a_product_stays_locked(int otherPartition)
    {
        var locked = await NewProductInAsync(0, stock: 1);
        var other = await NewProductInAsync(otherPartition, stock: 1);
        var requests = _shop.InventoryInstance.Get<DiagnosticListener>();
        var refusals = new RefusalObserver();
        using var subscription = requests.Subscribe(refusals);
        var lease = await _shop.InventoryInstance.Get<ILeaseProvider>().AcquireAsync(_shop.Partitions.StockLockOf(locked));

        var order = _shop.PlaceOrderAsync(new OrderRequest("88", "anna@example.org", [new(locked, 1), new(other, 1)]));

        // If Inventory.Api did not respond in time, the circuit breaker in Orders.Api would refuse the orders for all products.
        await Eventually.TrueAsync(() => refusals.HasSeenOne, "Inventory.Api responds with status 503");
        await lease.DisposeAsync();
        await order;
        Assert.Equal(0, await _shop.StockAsync(locked));
    }

    [Fact]
    public async Task Partly_reserved_basket_is_completed_by_a_retry_or_released_by_its_timer()
    {
        var (first, second) = (await NewProductInAsync(0, stock: 2), await NewProductInAsync(1, stock: 1));
        var (repeated, abandoned) = (ShopSystem.NewOrderId(), ShopSystem.NewOrderId());
        // Simulates crashes between the transactions of the two partitions.
        (await _shop.ReserveAsync(repeated, [new(first, 1)])).Dispose();
        (await _shop.ReserveAsync(abandoned, [new(first, 1)])).Dispose();

        using var completed = await _shop.ReserveAsync(repeated, [new(first, 1), new(second, 1)]);
        Assert.True(await _shop.TimeOutReservationAsync(abandoned, first));

        Assert.Equal(HttpStatusCode.OK, completed.StatusCode);
        await _shop.AssertItemsAsync(first, available: 1, reserved: 1);
        await _shop.AssertItemsAsync(second, available: 0, reserved: 1);
    }

    [Fact]
    public async Task Rejected_baskets_across_partitions_cause_no_false_out_of_stock_errors()
    {
        var (console, game) = (await NewProductInAsync(0, stock: 20), await NewProductInAsync(1, stock: 5));

        // 5 orders for both products and 15 orders for a console need exactly the 20 consoles.
        var statuses = await Task.WhenAll(Enumerable.Range(0, 60).Select(async i =>
        {
            using var response = await _shop.PostOrderAsync(new OrderRequest("88", "anna@example.org",
                i % 4 == 0 ? [new(console, 1)] : [new(console, 1), new(game, 1)]));
            return (IsAlone: i % 4 == 0, response.StatusCode);
        }));

        Assert.Equal(15, statuses.Count(s => s is { IsAlone: true, StatusCode: HttpStatusCode.Created }));
        Assert.Equal(5, statuses.Count(s => s is { IsAlone: false, StatusCode: HttpStatusCode.Created }));
    }

    [Fact]
    public async Task Old_orders_of_all_partitions_are_deleted()
    {
        var orderIds = await PlaceManyAsync(await _shop.NewProductAsync(stock: 8), 8);
        await _shop.AssertConfirmedAndMailedOnceAsync(orderIds);
        await _shop.WaitUntilSettledAsync();

        await _shop.DeleteOldOrdersAsync(TimeSpan.FromDays(401));

        foreach (var orderId in orderIds)
        {
            using var response = await _shop.Orders.GetAsync($"/orders/{orderId}");
            await response.AssertProblemAsync(HttpStatusCode.NotFound, ProblemTypes.UnknownOrder);
        }
    }

    [Fact]
    public async Task Customer_orders_are_paged_newest_first_across_partitions_during_new_orders()
    {
        const int Count = 14;
        var user = $"pages-{Guid.NewGuid():N}";
        var sku = await _shop.NewProductAsync(stock: 1000);
        List<string> placed = [];
        while (placed.Count < Count || placed.Select(PartitionOf).Distinct().Count() < Partitions)
        {
            placed.Insert(0, await PlaceForAsync());
        }
        List<string> seen = [];
        List<string> later = [];
        string? cursor = null;
        do
        {
            var page = await _shop.ListOrdersAsync(user, 3, cursor);
            Assert.InRange(page.Orders.Count, 1, 3);
            Assert.All(page.Orders, o => Assert.Equal(user, o.UserId));
            seen.AddRange(page.Orders.Select(o => o.OrderId));
            cursor = page.Next;
            later.AddRange(await Task.WhenAll(PlaceForAsync(), PlaceForAsync()));
        }
        while (cursor is not null);

        Assert.Equal(placed, seen);
        var all = await _shop.ListOrdersAsync(user, 100);
        Assert.Equal(placed.Concat(later).Order(StringComparer.Ordinal), all.Orders.Select(o => o.OrderId).Order(StringComparer.Ordinal));
        Assert.Equal(placed, all.Orders.Select(o => o.OrderId).Where(placed.Contains));
        Assert.Null(all.Next);

        async Task<string> PlaceForAsync() => (await _shop.PlaceOrderAsync(OrderRequest.For(sku, userId: user))).OrderId;
    }

    [Fact]
    public async Task Shop_page_serves_its_script_the_product_list_and_live_order_progress()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        Assert.Contains("page.js", await _shop.Orders.GetStringAsync("/"), StringComparison.Ordinal);
        var page = await _shop.Orders.GetFromJsonAsync<ProductPageState>("/products?limit=100");
        Assert.Contains(page!.Products, p => p.Sku == sku);
        var order = await _shop.PlaceOrderAsync(OrderRequest.For(sku));

        await using var stream = await LiveStream.OpenAsync(_shop.Orders, $"/orders/{order.OrderId}/stream");

        await stream.WaitForAsync(s => s.Reading.IsCompleted, "the server ends the stream");
        // Only the shop on a cluster delays its payments.
        Assert.Equal(["placed", "confirmed", "mailed"], stream.Statuses().Where(status => status != "awaitingPayment"));
    }

    [Theory]
    [InlineData(ShopSystem.OrdersApi, "1", "this process uses 1 partitions")]
    [InlineData(ShopSystem.InventoryApi, "8", "this process uses 8 partitions")]
    [InlineData(ShopSystem.NotificationsWorker, "1", "this process uses 1 partitions")]
    [InlineData(ShopSystem.OrdersApi, "0", "Orders:Partitions is '0'; it must be a number from 1 to 128.")]
    public async Task Service_with_a_different_partition_count_does_not_start(
        string service, string number, string reason)
    {
        var error = await Assert.ThrowsAnyAsync<Exception>(
            () => _shop.StartAnotherAsync(service, new KeyValuePair<string, string?>("Orders__Partitions", number)));

        Assert.Contains(reason, error.ToString(), StringComparison.Ordinal);
    }

    private int PartitionOf(string id) => _shop.Partitions.Orders.NumberOf(id);

    /// <summary>Creates a product in a partition.</summary>
    private async Task<string> NewProductInAsync(int partition, int stock)
    {
        var sku = ShopSystem.NewSku();
        while (PartitionOf(sku) != partition)
        {
            sku = ShopSystem.NewSku();
        }
        await _shop.PutProductAsync(sku, stock);
        return sku;
    }

    private async Task<string[]> PlaceManyAsync(string sku, int count)
        => [.. (await Task.WhenAll(Enumerable.Range(0, count).Select(_ => _shop.PlaceOrderAsync(OrderRequest.For(sku)))))
            .Select(answer => answer.OrderId)];

    private async Task<string> PlaceAsync(string sku)
    {
        var orderId = (await _shop.PlaceOrderAsync(OrderRequest.For(sku))).OrderId;
        await _shop.AssertConfirmedAndMailedOnceAsync(orderId);
        return orderId;
    }
}
