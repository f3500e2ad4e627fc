using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests the recipes of docs/guides/projections.md without Redis.</summary>
[Trait("Speed", "Fast")]
public sealed class ProjectionGuideTests : TestHosts
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    [Fact]
    public async Task Closed_month_keeps_its_figure_before_and_after_a_rebuild()
    {
        await StartAsync(Declare);
        await PlaceAsync("o1", "2027-01", new Line("sofa", 900), new Line("lamp", 40));
        await PlaceAsync("o2", "2027-01", new Line("lamp", 60));
        await PlaceAsync("o3", "2027-02", new Line("lamp", 5));

        await CloseAsync(Store, "2027-01", ["o1", "o2"]);
        await AssertFiguresAsync();
        await RebuildAsync<MonthRevenue>();

        Assert.Null(await Store.GetAsync<MonthRevenue>("2027-01"));
        await AssertFiguresAsync();
        await CloseAsync(Store, "2027-01", ["o1", "o2"]);
        await AssertFiguresAsync();

        async Task AssertFiguresAsync()
        {
            await _redis.WaitUntilIdleAsync();
            Assert.Equal((1000, 5), (await RevenueOfAsync(Store, "2027-01"), await RevenueOfAsync(Store, "2027-02")));
        }

        #region periods
        static async Task CloseAsync(IRedisStore store, string month, string[] orderIds)
        {
            await Task.WhenAll(orderIds.Select(id => store.CatchUpAsync<Order>(id)));
            var closed = new ClosedMonth(await RevenueOfAsync(store, month));   // A repeated call keeps the first copy.
            await store.WriteAsync(tx => tx.Set(month, closed));
            await Task.WhenAll(orderIds.Select(id => store.WriteAsync(tx => tx.Delete<Order>(id))));
        }

        static async Task<long> RevenueOfAsync(IRedisStore store, string month)
            => (await store.GetAsync<ClosedMonth>(month))?.Cents ?? (await store.GetAsync<MonthRevenue>(month))?.Cents ?? 0;
        #endregion
    }

    [Fact]
    public async Task Revenue_of_each_product_survives_the_erasure_of_its_customer_and_a_rebuild()
    {
        await StartAsync(Declare);
        var store = Store;
        List<Line> lines = [new("sofa", 900), new("lamp", 40), new("lamp", 60)];

        await store.WriteAsync(tx => tx.Set("c7", new Customer("Ann", "1 Long Road")));
        await store.TransactAsync(tx => tx.AppendAsync<Order>("o1", new OrderPlaced(CustomerId: "c7", "2027-01", lines)));

        await store.WriteAsync(tx => tx.Delete<Customer>("c7"));   // The order and its figures stay.
        await RebuildAsync<ProductRevenue>();

        Assert.Null(await store.GetAsync<Customer>("c7"));
        Assert.Equal(new ProductRevenue(900), await store.GetAsync<ProductRevenue>("sofa"));
        Assert.Equal(new ProductRevenue(100), await store.GetAsync<ProductRevenue>("lamp"));
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    private static void Declare(RedisCoordinationBuilder redis)
    {
        redis.Record<Order>(record => record.StartsWith<OrderPlaced>(placed => new Order(placed.Month)));
        redis.Record<MonthRevenue>(record => record.Projects<Order>(new MonthRevenue(0), order => order
            .On<OrderPlaced>(e => e.Event.Month, (row, e) => new MonthRevenue(row.Cents + e.Event.Lines.Sum(line => line.Cents)))));

        #region lines
        redis.Record<ProductRevenue>(record => record
            .Projects<Order>(new ProductRevenue(Cents: 0), order => order
                .OnEach<OrderPlaced>(
                    e => e.Event.Lines.Select(line => line.Sku),
                    (row, sku, e) => new(row.Cents + e.Event.Lines.Where(line => line.Sku == sku).Sum(line => line.Cents)))));
        #endregion
    }

    private Task<long> PlaceAsync(string id, string month, params Line[] lines)
        => Store.TransactAsync(tx => tx.AppendAsync<Order>(id, new OrderPlaced("c7", month, [.. lines])));

    private async Task RebuildAsync<TRow>()
        where TRow : class
    {
        await Get<IProjections>().RebuildAsync<TRow>();
        await _redis.WaitUntilIdleAsync();
    }

    [RedisName("customer")]
    public sealed record Customer(string Name, string Address);

    public sealed record Line(string Sku, long Cents);

    [RedisName("order")]
    public sealed record Order(string Month);

    [RedisName("order-placed")]
    public sealed record OrderPlaced(string CustomerId, string Month, List<Line> Lines);

    [RedisName("product-revenue")]
    public sealed record ProductRevenue(long Cents);

    [RedisName("month-revenue")]
    public sealed record MonthRevenue(long Cents);

    [RedisName("closed-month")]
    public sealed record ClosedMonth(long Cents);
}
