using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Inventory.Reservations;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Shop.Tests.Inventory;

/// <summary>Tests that the job 'reminders' returns the items of an order that was never placed.</summary>
public sealed class ReminderTests
{
    [Fact]
    public async Task Items_return_after_one_to_two_minutes()
    {
        await using var shop = await ShopSystem.StartInMemoryAsync(
            isManual: false, KeyValuePair.Create("Reservations__UnplacedOrderTimeout", (string?)$"{new ReservationOptions().UnplacedOrderTimeout}"));
        var sku = await shop.NewProductAsync(stock: 1);
        using var reserved = await shop.ReserveAsync(ShopSystem.NewOrderId(), [new(sku, 1)]);

        await shop.Memory.AdvanceAsync(TimeSpan.FromSeconds(59));
        Assert.Equal(0, await shop.StockAsync(sku));
        await shop.Memory.AdvanceAsync(TimeSpan.FromSeconds(61));
        Assert.Equal(1, await shop.StockAsync(sku));
    }

    [Fact]
    public async Task Items_return_in_a_full_Redis()
    {
        await using var shop = await ShopSystem.StartManualAsync();
        var sku = ShopSystem.NewSku();
        await Eventually.TrueAsync(() => shop.InventoryInstance.Get<IRecurringJobs>().PauseAsync(Reminders.Job), "the job is paused");
        var orderId = await ReserveAsync(shop, sku, ShopSystem.NewOrderId());
        await shop.AgeReservationAsync(orderId, sku);
        Assert.Contains("open reservations", await new ShopStreams(shop.Partitions).UnsettledAsync(shop.Database));

        await shop.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", "1");
        await Eventually.HoldsAsync(RunAsOperatorAsync, "the page knows the job");

        await Eventually.TrueAsync(async () => await shop.StockAsync(sku) == 1, "the item is available");

        async Task RunAsOperatorAsync()
            => (await shop.Orders.PostAsJsonAsync("/operations/api/jobs/run", new { name = Reminders.Job })).EnsureSuccessStatusCode();
    }

    [Fact]
    public async Task Orders_on_a_lost_shard_delay_no_other_reservation_of_their_product()
    {
        const int LostOrders = 20;
        await using var shop = await StartOnClusterAsync();
        var jobs = shop.InventoryInstance.Get<IRecurringJobs>();
        await Eventually.TrueAsync(() => jobs.PauseAsync(Reminders.Job), "the job is paused");
        var lost = await shop.Cluster.PrimaryOfAsync((HashSlots.Of("{default}") + 6_000) % 16_384);
        var sku = await FindIdAsync(shop, shop.Partitions.Products, primary => primary != lost);
        await shop.PutProductAsync(sku, stock: LostOrders + 1);
        for (var order = 0; order < LostOrders; order++)
        {
            await ReserveOneAsync(shop, sku, await FindIdAsync(shop, shop.Partitions.Orders, primary => primary == lost));
        }
        var orderId = await FindIdAsync(shop, shop.Partitions.Orders, primary => primary != lost);

        // The test plays the retries of one occurrence, so that it need not wait for the schedule.
        var occurrence = new RecurringJobContext(Reminders.Job, null, DateTimeOffset.UtcNow);
        var job = ActivatorUtilities.CreateInstance<Reminders>(shop.InventoryInstance.Get<IServiceProvider>());
        KillShard(shop, lost);
        await RunAndFailAsync();
        await ReserveOneAsync(shop, sku, orderId);
        Assert.Equal(0, await shop.StockAsync(sku));

        await Eventually.HoldsAsync(
            async () =>
            {
                await RunAndFailAsync();
                Assert.Equal(1, await shop.StockAsync(sku));
            },
            "the item is available");

        async Task RunAndFailAsync()
            => Assert.True(RedisFailure.IsOutage(await Record.ExceptionAsync(() => job.RunAsync(occurrence, CancellationToken.None))));
    }

    /// <summary>One of the three shards stores the schedule of the job. That case needs <see cref="RemindersFallback"/>.</summary>
    [Theory]
    [Trait("Speed", "Long")]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Items_that_become_overdue_while_any_other_shard_is_down_return(int shard)
    {
        await using var shop = await StartOnClusterAsync();
        var lost = await shop.Cluster.PrimaryOfAsync(shard * 6_000);
        var sku = await FindIdAsync(shop, shop.Partitions.Products, primary => primary != lost);
        var firstOrder = await FindIdAsync(shop, shop.Partitions.Orders, primary => primary != lost);
        var secondOrder = await FindIdAsync(shop, shop.Partitions.Orders, primary => primary != lost);
        await shop.PutProductAsync(sku, stock: 1);
        KillShard(shop, lost);

        // When the first item has returned, a run of the job has failed. The second item becomes overdue only after that.
        foreach (var orderId in new[] { firstOrder, secondOrder })
        {
            await ReserveOneAsync(shop, sku, orderId);
            await Eventually.TrueAsync(async () => await shop.StockAsync(sku) == 1, "the item is available", TimeSpan.FromMinutes(2));
        }
    }

    private static async Task<ShopSystem> StartOnClusterAsync()
    {
        var shop = await ShopSystem.StartOnClusterAsync(
            new("Orders__Partitions", "12"), new("Reservations__UnplacedOrderTimeout", "00:00:01"));
        await shop.AssertConfirmedAndMailedOnceAsync((await shop.PlaceOrderAsync(OrderRequest.For(await shop.NewProductAsync(1)))).OrderId);

        // The service has started before the publisher of this stream. It would read the stream's partitions again within 5 s.
        await shop.InventoryInstance.Get<IConsumerGroups>().DescribeAsync("events:order-ended", "stock");
        return shop;
    }

    /// <summary>Kills a primary and its replica, so that the shard cannot fail over.</summary>
    private static void KillShard(ShopSystem shop, RedisNode primary)
    {
        var role = (StackExchange.Redis.Role.Master)shop.Database.Multiplexer.GetServer($"{primary.Address}").Role();
        shop.Cluster[shop.Cluster.Topology.Nodes.Single(node => node.Port == role.Replicas.Single().Port)].Kill();
        shop.Cluster[primary].Kill();
    }

    /// <summary>Returns a new id for an order or a product, whose partition has a suitable primary.</summary>
    private static async Task<string> FindIdAsync(ShopSystem shop, Partitions partitions, Func<RedisNode, bool> isSuitable)
    {
        while (true)
        {
            var id = ShopSystem.NewOrderId();
            if (isSuitable(await shop.Cluster.PrimaryOfAsync(HashSlots.Of(partitions.TagOf(id)))))
            {
                return id;
            }
        }
    }

    private static async Task ReserveOneAsync(ShopSystem shop, string sku, string orderId)
    {
        // With the SKU as the holder's name, the holder's quota is on the product's shard.
        var request = new { lines = new[] { new OrderRequestLine(sku, 1) }, holder = sku };
        using var reserved = await shop.Inventory.PutAsJsonAsync($"/reservations/{orderId}", request);
        reserved.EnsureSuccessStatusCode();
    }

    private static async Task<string> ReserveAsync(ShopSystem shop, string sku, string orderId)
    {
        await shop.PutProductAsync(sku, stock: 1);
        using var reserved = await shop.ReserveAsync(orderId, [new(sku, 1)]);
        Assert.Equal(0, await shop.StockAsync(sku));
        return orderId;
    }
}
