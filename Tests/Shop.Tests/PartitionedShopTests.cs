using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Shop.Tests.Support;
using AspireRedis.Testing;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests;

/// <summary>Tests a shop with four partitions, on any topology.</summary>
public abstract class PartitionedShopSuite(ShopSystem shop)
{
    protected const int Partitions = 4;

    private readonly ShopSystem _shop = shop;

    /// <summary>Gets the services' settings.</summary>
    internal static KeyValuePair<string, string?>[] Settings =>
    [
        new("Orders__Partitions", "4"), new("Consumer__MinIdle", "00:00:02"), new("Orders__MaintenanceInterval", "00:00:00.2"),
        new("Orders__ReconcileAfter", "00:00:01"),
    ];

    [Fact]
    public async Task Orders_go_their_way_and_what_one_script_writes_is_in_one_slot()
    {
        const int Count = 16;
        var (first, second) = (await _shop.NewProductAsync(Count), await _shop.NewProductAsync(Count));
        var declined = await _shop.NewProductAsync(stock: 2, price: 20_000);
        var placed = await Task.WhenAll(Enumerable.Range(0, Count).Select(i => _shop.PlaceOrderAsync(
            new OrderRequest($"user-{i % 5}", $"user-{i % 5}@example.org", [new(first, 1), new(second, 1)]),
            i % 2 == 0 ? $"key {i} of {first}" : null)));
        var rejected = await _shop.PlaceOrderAsync(OrderRequest.For(declined));

        foreach (var order in placed)
        {
            await _shop.AssertConfirmedAndMailedOnceAsync(order.OrderId);
        }
        await _shop.WaitForStatusAsync(rejected.OrderId, "rejected");
        await _shop.WaitForUnitsSoldAsync(first, Count);
        await _shop.WaitForUnitsSoldAsync(second, Count);
        await _shop.WaitForStockAsync(declined, 2);
        await _shop.WaitUntilSettledAsync();
        Assert.Equal(0, await _shop.StockAsync(first));

        var keys = await KeysAsync("*");
        Assert.Equal("4", await _shop.Database.HashGetAsync(ShopSystem.OrderEvents, "partitions"));
        Assert.Equal("4", await _shop.Database.HashGetAsync(ShopSystem.Mails, "partitions"));
        Assert.Equal(12739, HashSlots.Crc16("123456789"));
        foreach (var order in placed)
        {
            var partition = PartitionOf(order.OrderId);
            Assert.Equal([$"order:{{orders:{partition}}}:{order.OrderId}"], keys.Where(
                k => k.Contains(order.OrderId, StringComparison.Ordinal) && !k.StartsWith("product:", StringComparison.Ordinal)));
            Assert.Contains(await _shop.Database.StreamRangeAsync($"{ShopSystem.OrderEvents}:{{orders:{partition}}}"),
                e => e["order_id"] == order.OrderId);
        }
        // Does not expect all four partitions, because order IDs are random.
        Assert.True(placed.Select(o => PartitionOf(o.OrderId)).Distinct().Count() > 1);
        // The product's hash, lease and reservations.
        var ofProduct = keys.Where(k => k.Split(':', '/').Contains(first)).ToList();
        Assert.Equal(Count, ofProduct.Count(k => k.Contains(":reservation:", StringComparison.Ordinal)));
        Assert.Contains(ofProduct, k => k.StartsWith("inventory_lock:", StringComparison.Ordinal));
        Assert.Single(ofProduct.Select(HashSlots.Of).Distinct());

        // Each script or transaction must write to only one slot. The primary's append-only file shows which keys each one has written.
        var steps = 0;
        foreach (var step in (await _shop.DataDirectoriesAsync()).SelectMany(AppendOnlyFile.ReadSteps).Where(s => s.Count > 1))
        {
            var touched = (await Task.WhenAll(step.Select(c => _shop.Database.ExecuteAsync("COMMAND", ["GETKEYS", .. c]))))
                .SelectMany(reply => (string[])reply!)
                // In a cluster, a separate script writes idempotency keys.
                .Where(k => !k.StartsWith("idempotency:", StringComparison.Ordinal)).ToHashSet();
            if (touched.All(k => k.Contains("_lock:", StringComparison.Ordinal) || k.StartsWith("ratelimit:", StringComparison.Ordinal)))
            {
                // Without a cluster, the library batches calls for independent leases or rate limits.
                continue;
            }
            // Without a cluster, a batch of emails or sales contains calls for any slot.
            var isBatch = !_shop.Database.Multiplexer.GetServers().Any(server => server.ServerType == ServerType.Cluster)
                && step.Any(command => command.Contains("mailed_at") || command.Contains("sold"));
            Assert.True(isBatch || touched.Select(HashSlots.Of).Distinct().Count() <= 1,
                $"one script or transaction wrote to several slots: {string.Join(", ", touched)}");
            steps++;
        }
        Assert.True(steps > 5 * Count, $"{steps} steps");
    }

    [Fact]
    [Trait("Category", "Long")]
    public async Task A_worker_that_is_killed_in_between_loses_no_mail()
    {
        const int Count = 12;
        var sku = await _shop.NewProductAsync(2 * Count);
        using var smtp = new SilentSmtpServer();
        await using var doomed = await _shop.StartProcessAsync(ShopSystem.NotificationsWorker, smtp.Settings);
        await _shop.WorkerInstance.StopAsync();
        var before = await PlaceManyAsync(sku, Count);

        await smtp.WaitForConnectionAsync(ShopSystem.LongBound);
        doomed.Process.Kill();
        var after = await PlaceManyAsync(sku, Count);
        await _shop.StartWorkerAsync();

        foreach (var orderId in before.Concat(after))
        {
            await _shop.AssertConfirmedAndMailedOnceAsync(orderId, ShopSystem.LongBound);
        }
        await _shop.WaitUntilSettledAsync(ShopSystem.LongBound);
        await _shop.WaitForUnitsSoldAsync(sku, 2 * Count);
    }

    [Fact]
    public async Task A_dead_letter_of_a_partition_is_listed_and_requeued_and_an_order_without_its_event_is_found()
    {
        var orderId = Guid.CreateVersion7().ToString("N");
        var stream = $"{ShopSystem.Mails}:{{orders:{PartitionOf(orderId)}}}";
        await _shop.Database.HashSetAsync($"order:{{orders:{PartitionOf(orderId)}}}:{orderId}", "email", "late@example.org");
        var id = await _shop.Database.StreamAddAsync($"{stream}:dead",
        [
            new("dead_group", "mailers"), new("dead_entry_id", "1-1"), new("dead_reason", "failed in 30 deliveries"),
            new("dead_deliveries", 30), new("dead_at_ms", 1_700_000_000_000),
            new("event_id", $"{orderId}-confirmed"), new("event_type", "email-requested"), new("schema_version", 1),
            new("subject", "Late"), new("body", "It took its time."), new("order_id", orderId),
        ]);
        var groups = await _shop.WorkerInstance.Http.GetFromJsonAsync<JsonElement>("/dead-letters");
        Assert.Equal(1, Assert.Single(groups.EnumerateArray(), g => g.GetProperty("stream").GetString() == stream)
            .GetProperty("deadLetters").GetInt64());

        using var requeued = await _shop.WorkerInstance.Http.PostAsync($"/dead-letters/{stream}/{id}/requeue", null);

        Assert.Equal(HttpStatusCode.OK, requeued.StatusCode);
        Assert.Equal("Late", (await _shop.WaitForMailAsync(orderId)).Subject);

        // Simulates an event that was acknowledged without a payment.
        var (lost, key) = await PlaceAsync(OrderRequest.For(await _shop.NewProductAsync(stock: 1)));
        var partition = PartitionOf(lost);
        await _shop.Database.HashSetAsync(key, "status", "placed");
        await _shop.Database.SortedSetAddAsync($"orders:unsettled:{{orders:{partition}}}", lost, 1);
        await _shop.WaitForStatusAsync(lost, "confirmed");
        Assert.Equal(2, (await _shop.EntriesAsync(ShopSystem.OrderEvents, lost)).Count);
    }

    [Fact]
    public async Task Refused_baskets_over_partitions_make_no_other_buyer_see_out_of_stock()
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
    public async Task Old_order_of_a_partition_is_deleted()
    {
        var sku = await _shop.NewProductAsync(stock: 2);
        var (old, _) = await PlaceAsync(OrderRequest.For(sku));
        var (young, _) = await PlaceAsync(OrderRequest.For(sku));
        await _shop.WaitUntilSettledAsync();

        await _shop.Database.StreamAddAsync($"orders:settled:{{orders:{PartitionOf(old)}}}:copy", "id", old, "1600000000000-0");
        await _shop.Database.KeyRenameAsync(
            $"orders:settled:{{orders:{PartitionOf(old)}}}:copy", $"orders:settled:{{orders:{PartitionOf(old)}}}");

        await Eventually.TrueAsync(async () => (await KeysAsync($"order:*{old}*")).Count == 0, "the old order is deleted");
        Assert.Single(await KeysAsync($"order:*{young}*"));
    }

    [Fact]
    public async Task A_customers_orders_are_paged_over_the_partitions_newest_first_while_others_are_placed()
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
            var page = await OrdersAsync(user, 3, cursor);
            Assert.InRange(page.Orders.Count, 1, 3);
            Assert.All(page.Orders, o => Assert.Equal(user, o.UserId));
            seen.AddRange(page.Orders.Select(o => o.OrderId));
            cursor = page.Next;
            later.AddRange(await Task.WhenAll(PlaceForAsync(), PlaceForAsync()));
        }
        while (cursor is not null);

        Assert.Equal(placed, seen);
        var all = await OrdersAsync(user, 100);
        Assert.Equal(placed.Concat(later).Order(StringComparer.Ordinal), all.Orders.Select(o => o.OrderId).Order(StringComparer.Ordinal));
        Assert.Equal(placed, all.Orders.Select(o => o.OrderId).Where(placed.Contains));
        Assert.Null(all.Next);

        async Task<string> PlaceForAsync() => (await _shop.PlaceOrderAsync(OrderRequest.For(sku, userId: user))).OrderId;
    }

    [Fact]
    public async Task A_page_has_its_script_the_list_of_products_and_the_way_of_an_order()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        Assert.Contains("page.js", await _shop.Orders.GetStringAsync("/"), StringComparison.Ordinal);
        var page = await _shop.Orders.GetFromJsonAsync<ProductPageState>($"/products?limit=100&cursor={sku[..^1]}");
        Assert.Contains(page!.Products, p => p.Sku == sku);
        var order = await _shop.PlaceOrderAsync(OrderRequest.For(sku));

        await using var stream = await EventStream.OpenAsync(_shop.Orders, $"/orders/{order.OrderId}/stream");

        await stream.WaitForAsync(s => s.Reading.IsCompleted, "the server ends the stream");
        // Only the shop on a cluster delays its payments.
        Assert.Equal(["placed", "confirmed", "mailed"], stream.Statuses().Where(status => status != "awaitingPayment"));
    }

    [Theory]
    [InlineData(ShopSystem.OrdersApi, "1", "was used with 1 partition.")]
    [InlineData(ShopSystem.InventoryApi, "8", "was used with 8 partitions 'orders'.")]
    [InlineData(ShopSystem.NotificationsWorker, "1", "was used with 1 partition.")]
    [InlineData(ShopSystem.OrdersApi, "0", "Orders:Partitions is '0'; it must be a number from 1 to 128.")]
    public async Task A_service_with_another_number_does_not_start(string service, string number, string reason)
    {
        var error = await Assert.ThrowsAnyAsync<Exception>(
            () => _shop.StartAnotherAsync(service, new KeyValuePair<string, string?>("Orders__Partitions", number)));

        Assert.Contains(reason, error.ToString(), StringComparison.Ordinal);
    }

    protected static int PartitionOf(string id) => HashSlots.Crc16(id) % Partitions;

    /// <summary>Creates a product in a partition.</summary>
    protected async Task<string> NewProductInAsync(int partition, int stock)
    {
        var sku = ShopSystem.NewSku();
        while (PartitionOf(sku) != partition)
        {
            sku = ShopSystem.NewSku();
        }
        await _shop.PutProductAsync(sku, stock);
        return sku;
    }

    private protected async Task<OrderPageState> OrdersAsync(string user, int limit, string? cursor = null)
        => (await _shop.Orders.GetFromJsonAsync<OrderPageState>(
            $"/orders?userId={user}&limit={limit}{(cursor is null ? "" : $"&cursor={cursor}")}"))!;

    private async Task<string[]> PlaceManyAsync(string sku, int count)
        => [.. (await Task.WhenAll(Enumerable.Range(0, count).Select(_ => _shop.PlaceOrderAsync(OrderRequest.For(sku)))))
            .Select(answer => answer.OrderId)];

    /// <summary>Places an order and waits until it is confirmed and the email is sent. Returns its ID and its key in Redis.</summary>
    private async Task<(string OrderId, string Key)> PlaceAsync(OrderRequest request)
    {
        var answer = await _shop.PlaceOrderAsync(request);
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        return (answer.OrderId, Assert.Single(await KeysAsync($"order:*{answer.OrderId}")));
    }

    private async Task<List<string>> KeysAsync(string pattern)
    {
        var keys = new HashSet<string>();
        foreach (var primary in _shop.Database.Multiplexer.GetServers().Where(s => s is { IsConnected: true, IsReplica: false }))
        {
            await foreach (var key in primary.KeysAsync(pattern: pattern, pageSize: 1000))
            {
                keys.Add((string)key!);
            }
        }
        return [.. keys];
    }
}

/// <summary>A shop with partitions on a Sentinel deployment.</summary>
public sealed class PartitionedShopFixture() : OwnShopFixture(() => ShopSystem.StartAsync(null, PartitionedShopSuite.Settings));

/// <summary>Runs the partition tests on a Sentinel deployment. <see cref="ClusterShopTests"/> runs them on a cluster.</summary>
[Trait("Category", "Long")]
public sealed class PartitionedShopTests(PartitionedShopFixture fixture)
    : PartitionedShopSuite(fixture.Shop), IClassFixture<PartitionedShopFixture>;

public sealed class ShopKeyTests
{
    [Fact]
    public void With_one_partition_the_names_are_those_of_always()
    {
        var one = new ShopPartitions(1);
        var (orders, products) = (new Orders.OrderKeys(one), new Inventory.ProductKeys(one));

        Assert.Equal(["events:order-placed", "email_stream"], one.Streams);
        Assert.Equal(
            ["order:{7}", "order:{7}:closed", "orders:unsettled", "orders:settled", "customer:{88}:orders", "product:{x}", "product:{x}:reservation:7", "inventory_lock:{x}",
                "reservation_deadlines"],
            new RedisKey[]
            {
                orders.Order("7"), orders.Closed("7"), orders.Unsettled(0), orders.Settled(0), orders.OfCustomer("88", 0), products.Product("x"),
                products.Reservation("7", "x"), products.Lease("x"), products.DeadlinesOf("x"),
            }.Select(key => (string)key!));
    }
}
