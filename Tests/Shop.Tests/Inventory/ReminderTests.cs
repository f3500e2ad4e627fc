using System.Net.Http.Json;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Inventory.Reservations;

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

    [Theory]
    [Trait("Speed", "Long")]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Items_return_while_any_other_shard_is_down(int shard)
    {
        await using var shop = await ShopSystem.StartOnClusterAsync(KeyValuePair.Create("Orders__Partitions", (string?)"12"));
        var lost = await shop.Cluster.PrimaryOfAsync(shard * 6_000);
        var sku = await FindElsewhereAsync(shop.Partitions.Products, ShopSystem.NewSku);
        await shop.AssertConfirmedAndMailedOnceAsync((await shop.PlaceOrderAsync(OrderRequest.For(await shop.NewProductAsync(1)))).OrderId);
        var orderId = await ReserveAsync(shop, sku, await FindElsewhereAsync(shop.Partitions.Orders, ShopSystem.NewOrderId));

        // The service has started before the publisher of this stream. It would read the stream's partitions again within 5 s.
        await shop.InventoryInstance.Get<IConsumerGroups>().DescribeAsync("events:order-ended", "stock");

        // Without its replica, a shard cannot fail over.
        var replicas = shop.Database.Multiplexer.GetServer($"{lost.Address}").Role() as StackExchange.Redis.Role.Master;
        shop.Cluster[shop.Cluster.Topology.Nodes.Single(node => node.Port == replicas!.Replicas.Single().Port)].Kill();
        shop.Cluster[lost].Kill();
        await shop.AgeReservationAsync(orderId, sku);

        await Eventually.TrueAsync(async () => await shop.StockAsync(sku) == 1, "the item is available", TimeSpan.FromMinutes(2));

        async Task<string> FindElsewhereAsync(Partitions partitions, Func<string> create)
        {
            var id = create();
            var isLost = await shop.Cluster.PrimaryOfAsync(HashSlots.Of(partitions.TagOf(id))) == lost;
            return isLost ? await FindElsewhereAsync(partitions, create) : id;
        }
    }

    private static async Task<string> ReserveAsync(ShopSystem shop, string sku, string orderId)
    {
        await shop.PutProductAsync(sku, stock: 1);
        using var reserved = await shop.ReserveAsync(orderId, [new(sku, 1)]);
        Assert.Equal(0, await shop.StockAsync(sku));
        return orderId;
    }
}
