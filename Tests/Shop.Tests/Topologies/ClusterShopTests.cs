using System.Collections.Concurrent;
using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests.Topologies;

/// <summary>Runs the partition tests on a cluster.</summary>
public sealed class ClusterShopTests(ClusterShopFixture fixture) : PartitionedShopCases(fixture.Shop), IClassFixture<ClusterShopFixture>
{
    private const int SlotsToMove = 100;
    private const int SlotsAtATime = 4;

    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    [Trait("Speed", "Long")]
    public async Task No_order_fails_during_rolling_node_restarts_and_slot_migration()
    {
        await _shop.Cluster.WaitUntilCompleteAsync();
        var sku = await _shop.NewProductAsync(stock: 100_000);
        await using var load = new OrderLoad(_shop, sku);
        await load.ReachAsync(20);
        await RestartInTurnAsync();
        // Moves all partitions' slots to the next shard, and some other slots that contain only idempotency keys.
        var slots = Enumerable.Range(0, PartitionedShopCases.Partitions)
            .SelectMany(i => new[] { HashSlots.Of($"{{orders:{i}}}"), HashSlots.Of($"{{products:{i}}}") })
            .Concat(Enumerable.Range(0, SlotsToMove)).ToArray();
        await Parallel.ForEachAsync(slots, new ParallelOptions { MaxDegreeOfParallelism = SlotsAtATime }, async (slot, token) =>
        {
            var from = await _shop.Cluster.PrimaryOfAsync(slot, token);
            var to = await _shop.Cluster.PrimaryOfAsync((slot + 6_000) % 16_384, token);
            if (from != to)
            {
                await _shop.Cluster.MoveSlotAsync(slot, from, to, token);
            }
        });
        await load.ReachAsync(load.Placed.Count + 20);
        await load.StopAsync();

        Assert.Empty(load.Failures);
        await AssertKeptAsync(load, sku);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Acknowledged_orders_survive_a_killed_primary_and_ordering_continues()
    {
        await _shop.Cluster.WaitUntilCompleteAsync();
        var sku = await _shop.NewProductAsync(stock: 100_000);
        // All orders need this shard, because it stores the product's stock.
        var slot = HashSlots.Of(_shop.Partitions.Products.TagOf(sku));
        await using var load = new OrderLoad(_shop, sku);
        await load.ReachAsync(20);
        var primary = await _shop.Cluster.PrimaryOfAsync(slot);

        _shop.Cluster[primary].Kill();
        await _shop.Cluster.WaitForPrimaryOtherThanAsync(slot, primary);
        // Durable writes to this shard need a replica, so the old primary must return.
        await _shop.Cluster[primary].RestartAsync();
        await load.ReachAsync(load.Placed.Count + 20);
        await load.StopAsync();

        await _shop.Cluster.WaitUntilCompleteAsync();
        await AssertKeptAsync(load, sku);
    }

    /// <summary>Restarts all nodes as described in docs/guides/operation.md.</summary>
    private async Task RestartInTurnAsync()
    {
        var slots = (int[])[100, 6_000, 12_000];
        var primaries = await Task.WhenAll(slots.Select(s => _shop.Cluster.PrimaryOfAsync(s)));
        foreach (var replica in _shop.Cluster.Topology.Nodes.Except(primaries))
        {
            await RestartAsync(replica);
        }
        var options = ConfigurationOptions.Parse(_shop.Cluster.Topology.PlainConnectionString);
        foreach (var (slot, primary) in slots.Zip(primaries))
        {
            await new PlannedSwitchover(options, NullLogger<PlannedSwitchover>.Instance).RunForShardAsync(KeyIn(slot));
            await RestartAsync(primary);
        }

        async Task RestartAsync(RedisNode node)
        {
            await _shop.Cluster[node].RestartAsync();
            await _shop.Cluster.WaitUntilCompleteAsync();
        }
    }

    /// <summary>
    /// Checks that every acknowledged order exists, was paid once and confirmed by one email, and that the stock matches the sales.
    /// </summary>
    private async Task AssertKeptAsync(OrderLoad load, string sku)
    {
        // Makes the test's own connection discover the new primary immediately. Otherwise, this could take up to a minute.
        await _shop.Database.Multiplexer.ConfigureAsync();
        await _shop.AssertConfirmedAndMailedOnceAsync(load.Placed);
        await _shop.WaitUntilSettledAsync();
        var orders = (await Task.WhenAll(_shop.StreamsOf("events:order-paid").Select(stream => _shop.Database.StreamRangeAsync(stream))))
            .SelectMany(entries => entries).Count(e => $"{e["lines"]}".Contains($"\"{sku}\"", StringComparison.Ordinal));
        await _shop.WaitForUnitsSoldAsync(sku, orders);
        // Items from failed requests may stay reserved until their deadline has passed.
        Assert.InRange(await _shop.StockAsync(sku), 100_000 - orders - load.Failures.Count, 100_000 - orders);
    }

    private static string KeyIn(int slot)
        => Enumerable.Range(0, int.MaxValue).Select(i => $"{i}").First(key => Math.Abs(HashSlots.Of(key) - slot) < 50);

    /// <summary>
    /// Simulates customers who place orders. Each order has an idempotency key, and the request is repeated until the response is 201.
    /// </summary>
    private sealed class OrderLoad : IAsyncDisposable
    {
        private const int Customers = 4;

        private readonly CancellationTokenSource _stopping = new();
        private readonly Task _ordering;

        public OrderLoad(ShopSystem shop, string sku) => _ordering = Task.WhenAll(
            Enumerable.Range(0, Customers).Select(customer => OrderAsync(shop, sku, customer)));

        public ConcurrentQueue<string> Placed { get; } = new();

        /// <summary>Gets the responses with a status other than 201.</summary>
        public ConcurrentQueue<string> Failures { get; } = new();

        public Task ReachAsync(int placed)
            => Eventually.TrueAsync(() => Placed.Count >= placed, $"{placed} orders are placed", ShopSystem.LongBound);

        public async Task StopAsync()
        {
            await _stopping.CancelAsync();
            await _ordering.WaitAsync(ShopSystem.LongBound);
        }

        public async ValueTask DisposeAsync()
        {
            await _stopping.CancelAsync();
            await _ordering.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            _stopping.Dispose();
        }

        private async Task OrderAsync(ShopSystem shop, string sku, int customer)
        {
            for (var number = 0; !_stopping.IsCancellationRequested; number++)
            {
                var (order, key) = (OrderRequest.For(sku), IdempotencyKey.Of($"{sku} {customer} {number}"));
                var isPlaced = false;
                // Stops when the load stops. Otherwise, an order that is always rejected would block the test instead of failing it.
                while (!isPlaced && !_stopping.IsCancellationRequested)
                {
                    using var answer = await shop.PostOrderAsync(order, key);
                    if (answer.StatusCode == HttpStatusCode.Created)
                    {
                        Placed.Enqueue((await OrderAnswer.ReadAsync(answer))!.OrderId);
                        isPlaced = true;
                    }
                    else
                    {
                        Failures.Enqueue($"{(int)answer.StatusCode} {await answer.Content.ReadAsStringAsync()}");
                        await Task.Delay(100);
                    }
                }
            }
        }
    }
}
