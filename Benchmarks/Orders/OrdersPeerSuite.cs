using System.Diagnostics;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>
/// Compares the shop with the same shop on PostgreSQL and Wolverine, in turns. Both wait for their disks. At first, neither has
/// replicas; then only our shop has two; and finally both do. Then the peer is compared with its twin, which does the
/// same work on our library.
/// Throughput includes the payment, the stock and the email of each order.
/// </summary>
internal sealed class OrdersPeerSuite : ISuite
{
    private const int Products = OrderRound.Products;
    private const int Customers = 16;

    public string Name => "orders-peer";

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var length = TimeSpan.FromSeconds(quick ? 3 : 8);
        var rounds = quick ? 3 : 5;
        Console.WriteLine("  building and starting the shop on PostgreSQL");
        await using var sql = new SqlShopSystem();
        var program = await SqlShopSystem.BuildAsync();
        await sql.StartAsync(program);
        var unreplicated = await CompareWithoutReplicasAsync();
        await using var redis = await OrderSystem.StartAsync(null, partitions: 1);
        await redis.AddProductsAsync(0, Products);

        // Both shops need about half a minute of load until .NET has optimized their code.
        await CompareAsync(redis, "warm-up", customers: 1, count: 1);
        await CompareAsync(redis, "warm-up", Customers, count: 5);
        var single = await CompareAsync(redis, "1 customer", customers: 1, rounds);
        var many = await CompareAsync(redis, "16 customers", Customers, rounds);
        await sql.AddStandbysAsync(2);
        await CompareAsync(redis, "warm-up", Customers, count: 1);
        var replicated = await CompareAsync(redis, "16 customers, with standbys", Customers, rounds);
        var twinRatios = await CompareWithTwinAsync();
        return new SuiteResult(
        [
            new("orders.twin.c16.throughput.ratio", Statistics.Median(twinRatios), "1", "at least 1.3"),
            new("orders.sql.c16.throughput.ratio", Ratio(many, load => load.PerSecond), "1", "at least 0.9"),
            new("orders.sql.c1.p50.ratio", Ratio(single, load => load.P50), "1", "at most 1.4"),
            new("orders.sql-replicated.c16.throughput.ratio", Ratio(replicated, load => load.PerSecond), "1", "at least 0.85"),
            new("orders.sql-unreplicated.c16.throughput.ratio", Ratio(unreplicated, load => load.PerSecond), "1", ""),
            new("orders.sql.c16.p99.ratio", Ratio(many, load => load.P99), "1", ""),
            new("orders.sql.c16.throughput", Statistics.Median(many.Select(pair => pair.Sql.PerSecond)), "1/s", ""),
            new("orders.sql.c1.p50", Statistics.Median(single.Select(pair => pair.Sql.P50)), "ms", ""),
            new("orders.sql.c16.redis_commands", Statistics.Median(many.Select(pair => pair.Commands)), "1", "at most 72"),
            new("orders.sql.c16.redis_input_bytes", Statistics.Median(many.Select(pair => pair.InputBytes)), "By", "at most 11000"),
        ]);

        async Task<List<double>> CompareWithTwinAsync()
        {
            await using var twin = new TwinSystem();
            await twin.StartAsync(program);
            await Task.WhenAll(SmallShopTests.RunAsync(sql), SmallShopTests.RunAsync(twin));
            Console.WriteLine("  the peer and its twin have passed the same tests");
            await LoadAsync(twin, redis, Customers, TimeSpan.FromSeconds(40));
            await LoadAsync(sql, redis, Customers, length);

            List<double> ratios = [];
            for (var i = 0; i < rounds; i++)
            {
                var peer = i % 2 == 1 ? await LoadAsync(sql, redis, Customers, length) : null;
                var ours = await LoadAsync(twin, redis, Customers, length);
                peer ??= await LoadAsync(sql, redis, Customers, length);
                Console.WriteLine($"  the twin: {ours}; on PostgreSQL {peer}");
                ratios.Add(ours.PerSecond / peer.PerSecond);
            }
            return ratios;
        }

        async Task<List<Pair>> CompareWithoutReplicasAsync()
        {
            await using var server = await OrderSystem.StartOnOneServerAsync();
            await server.AddProductsAsync(0, Products);
            await CompareAsync(server, "warm-up", Customers, count: 6);
            return await CompareAsync(server, "16 customers, without replicas", Customers, rounds);
        }

        async Task<List<Pair>> CompareAsync(OrderSystem system, string name, int customers, int count)
        {
            List<Pair> pairs = [];
            for (var i = 0; i < count; i++)
            {
                var peer = i % 2 == 1 ? await LoadAsync(sql, system, customers, length) : null;
                var ours = await OrderRound.RunAsync(system, system.Ours, customers, length);
                peer ??= await LoadAsync(sql, system, customers, length);
                pairs.Add(new Pair(Load.Of(ours.Times, ours.PerSecond), peer, ours.RedisCommands, ours.RedisInputBytes));
                Console.WriteLine($"  {name}: {pairs[^1].Ours}, {ours.RedisCommands:0} commands; on PostgreSQL {peer}");
                if (i == count - 1)
                {
                    var services = ours.ServiceCpu.Select(service => $"{service.Name} {service.Microseconds:0}");
                    Console.WriteLine($"    microseconds for each order: primary {ours.RedisCpu:0}, {string.Join(", ", services)}");
                    Console.WriteLine($"    commands (microseconds): {ours.RedisProfile}");
                }
            }
            return pairs;
        }
    }

    private static async Task<Load> LoadAsync(SmallShop shop, OrderSystem client, int customers, TimeSpan length)
    {
        var next = 0;
        var began = Stopwatch.GetTimestamp();
        var times = await Round.RunAsync(
            customers, length, _ => client.OrderAsync(shop.Orders, Interlocked.Increment(ref next) % Products));
        await shop.SettleAsync(times.Count);
        var elapsed = Stopwatch.GetElapsedTime(began);
        await shop.CheckSalesAsync(times.Count);
        return Load.Of(times, times.Count / elapsed.TotalSeconds);
    }

    private static double Ratio(List<Pair> pairs, Func<Load, double> of)
        => Statistics.Median(pairs.Select(pair => of(pair.Ours) / of(pair.Sql)));

    /// <summary>A round of each shop, and the commands and bytes that Redis gets for each of our orders.</summary>
    private sealed record Pair(Load Ours, Load Sql, double Commands, double InputBytes);

    /// <summary>The latency of a round's requests in milliseconds, and its orders per second until all work was done.</summary>
    private sealed record Load(double P50, double P99, double PerSecond)
    {
        public static Load Of(IReadOnlyList<double> times, double perSecond)
            => new(Statistics.Median(times), Statistics.Percentile(times, 0.99), perSecond);

        public override string ToString() => $"p50 {P50:0.00} ms, p99 {P99:0.0} ms, {PerSecond:0}/s";
    }
}
