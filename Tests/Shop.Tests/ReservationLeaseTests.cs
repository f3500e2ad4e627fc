using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory;
using AspireRedis.Inventory.Products;
using AspireRedis.Inventory.Reservations;
using AspireRedis.Shop.Tests.Support;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests;

/// <summary>Tests reservations that span several partitions, and reservations whose order is never placed.</summary>
public sealed class ReservationLeaseTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly ProductKeys s_keys = new(new ShopPartitions(4));

    [Fact]
    public async Task Basket_over_partitions_takes_nothing_if_one_product_is_bought_while_it_waits_for_leases()
    {
        await using var inventory = await InventoryUnderTest.ConnectAsync(redis.ConnectionString);
        var (first, second) = (await inventory.AddProductAsync("basket-1"), await inventory.AddProductAsync("basket-2", stock: 1));
        Assert.NotEqual(s_keys.DeadlinesOf(first), s_keys.DeadlinesOf(second));
        ILease held = await inventory.Leases.AcquireAsync(s_keys.Lease(first));
        var slower = inventory.ReserveAsync("slower", first, second);
        await Eventually.TrueAsync(() => inventory.IsQueuedAsync(s_keys.Lease(first)), "the reservation waits for the first lease");

        Assert.Equal([TakeOutcome.Taken], await inventory.ReserveAsync("faster", second));
        await held.DisposeAsync();

        Assert.Equal([TakeOutcome.Free, TakeOutcome.Short], await slower);
        Assert.Equal(10, await inventory.StockAsync(first));
    }

    [Fact]
    public async Task Refused_basket_returns_the_items_of_an_interrupted_attempt_at_once()
    {
        await using var inventory = await InventoryUnderTest.ConnectAsync(redis.ConnectionString);
        inventory.Options.UnplacedOrderTimeout = TimeSpan.FromHours(1);
        var (first, second) = (await inventory.AddProductAsync("half-1"), await inventory.AddProductAsync("half-2", stock: 0));
        // Simulates a service crash between the scripts for two partitions.
        await inventory.ReserveAsync("half", first);

        Assert.Equal([TakeOutcome.Taken, TakeOutcome.Short], await inventory.ReserveAsync("half", first, second));

        using var reaper = inventory.CreateReaper(new OneTick());
        await reaper.StartAsync(default);
        await Eventually.HoldsAsync(async () => Assert.Equal(10, await inventory.StockAsync(first)), "the items are in stock again");
        await reaper.StopAsync(default);
    }

    [Fact]
    public async Task Items_of_a_declined_order_are_not_back_before_they_are_durable()
    {
        // Returning the items must fail without a replica. Otherwise, a failover could lose the change, and the items would never be
        // returned, because the order is already settled.
        await using var inventory = await InventoryUnderTest.ConnectAsync(redis.ConnectionString);
        var sku = await inventory.AddProductAsync();
        await inventory.ReserveAsync("declined", sku);
        inventory.Options.Durability = Durability.Replica;

        await Assert.ThrowsAsync<NotDurableException>(() => inventory.ReturnAsync("declined", sku));

        inventory.Options.Durability = Durability.Memory;
        await inventory.ReturnAsync("declined", sku);
        Assert.Equal(10, await inventory.StockAsync(sku));
    }

    [Fact]
    public async Task All_abandoned_reservations_are_back_after_one_look_however_many_there_are()
    {
        const int Products = 10;
        const int Orders = 300;
        await using var inventory = await InventoryUnderTest.ConnectAsync(redis.ConnectionString);
        inventory.Orders.Close = order => order.EndsWith("placed", StringComparison.Ordinal);
        var skus = await Task.WhenAll(Enumerable.Range(0, Products).Select(_ => inventory.AddProductAsync(stock: 1000)));
        for (var i = 0; i < Orders; i++)
        {
            await inventory.ReserveAsync($"abandoned-{i}", skus[i % Products]);
        }
        await inventory.ReserveAsync("placed", skus[0]);
        using var reaper = inventory.CreateReaper(new OneTick());

        await reaper.StartAsync(default);

        await Eventually.HoldsAsync(async () =>
        {
            var stocks = await Task.WhenAll(skus.Select(inventory.StockAsync));
            Assert.Equal((Products * 1000) - 1, stocks.Sum());
        }, "all unsold items are in stock again");
        await reaper.StopAsync(default);
    }

    /// <summary>A clock whose periodic timers fire once, immediately.</summary>
    private sealed class OneTick : TimeProvider
    {
        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
            => base.CreateTimer(callback, state, TimeSpan.Zero, Timeout.InfiniteTimeSpan);
    }

    private sealed class InventoryUnderTest : IAsyncDisposable
    {
        private readonly RedisDeployment _deployment;
        private readonly DurableWriter _writer;
        private readonly ProductStore _products;
        private readonly ReservationStore _store;
        private readonly ReservationService _reservations;
        private InventoryUnderTest(RedisDeployment deployment)
        {
            _deployment = deployment;
            _writer = new DurableWriter(deployment, new OptionsWrapper<DurableWriterOptions>(new()));
            var options = new OptionsWrapper<ReservationOptions>(Options);
            Leases = new RedisLeaseProvider(deployment, durable: _writer);
            var services = new ServiceCollection().AddSingleton(deployment).AddSingleton(_writer).AddSingleton(Leases);
            services.AddRedisCoordinationCore();
            var leases = new StockLeases(Leases, services.BuildServiceProvider().GetRequiredService<IRedisCommands>(), s_keys, options);
            _products = new ProductStore(deployment, _writer, leases, s_keys, options);
            _store = new ReservationStore(deployment, _writer, leases, s_keys, options);
            _reservations = new ReservationService(_store, s_keys, leases);
        }

        public ReservationOptions Options { get; } = new() { Durability = Durability.Memory, UnplacedOrderTimeout = TimeSpan.Zero };

        public RedisLeaseProvider Leases { get; }

        public FakeOrders Orders { get; } = new();

        public static async Task<InventoryUnderTest> ConnectAsync(string connectionString)
            => new(await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse($"{connectionString},asyncTimeout=30000")));

        public ReservationReaper CreateReaper(TimeProvider clock)
            => new(_deployment, _store, _reservations, s_keys, Orders, clock, new OptionsWrapper<ReservationOptions>(Options),
                NullLogger<ReservationReaper>.Instance);

        public async Task<bool> IsQueuedAsync(string lease)
            => (await new LeaseInspector(_deployment).DescribeAsync(lease)).Waiting > 0;

        public async Task<string> AddProductAsync(string? sku = null, int stock = 10)
        {
            sku ??= Guid.NewGuid().ToString("N");
            await _products.PutAsync(sku, sku, 1, default);
            await _products.ChangeStockAsync(new StockChange(sku, "first", stock, IsDelivery: false), default);
            return sku;
        }

        public async Task<IEnumerable<TakeOutcome>> ReserveAsync(string orderId, params string[] skus)
            => (await _reservations.ReserveAsync(orderId, [.. skus.Select(sku => new ReservationLine(sku, 1))], default))
                .Select(line => line.Outcome);

        public Task<bool> ReturnAsync(string orderId, string sku)
            => _reservations.GiveBackAsync(orderId, sku, placedQuantity: 1, default);

        public async Task<int> StockAsync(string sku) => (int)(await _products.FindAsync(sku, default))!.Available;

        public async ValueTask DisposeAsync()
        {
            await Leases.DisposeAsync();
            await _writer.DisposeAsync();
            await _deployment.DisposeAsync();
        }
    }
}
