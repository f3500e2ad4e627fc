using System.Diagnostics;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>
/// Compares the shop with the same shop on PostgreSQL and Wolverine, in turns. Our shop waits for two replicas, and the peer waits for its
/// disk. Throughput includes the payment, the stock and the email of each order.
/// </summary>
internal sealed class OrdersPeerSuite : ISuite
{
    private const int Products = OrderRound.Products;
    private const int Customers = 16;

    public string Name => "orders-peer";

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var (round, rounds) = (TimeSpan.FromSeconds(quick ? 3 : 8), quick ? 3 : 5);
        Console.WriteLine("  building and starting the shop on PostgreSQL");
        await using var sql = new SqlShopSystem();
        await sql.StartAsync(Products);
        await using var redis = await OrderSystem.StartAsync(null, partitions: 1);
        await redis.AddProductsAsync(0, Products);

        // Both shops need about half a minute of load until .NET has optimized their code.
        Console.WriteLine("  warming up");
        await PairAsync(1, isOursFirst: true);
        for (var i = 0; i < (quick ? 3 : 4); i++)
        {
            await PairAsync(Customers, isOursFirst: true);
        }
        List<(Load Ours, Load Sql)> single = [], many = [];
        for (var i = 0; i < rounds; i++)
        {
            foreach (var (customers, results) in ((int, List<(Load Ours, Load Sql)>)[])[(1, single), (Customers, many)])
            {
                results.Add(await PairAsync(customers, isOursFirst: i % 2 == 0));
                Console.WriteLine($"  {customers} customers: {results[^1].Ours}; on PostgreSQL {results[^1].Sql}");
            }
        }
        return new SuiteResult(
        [
            new("orders.sql.c16.throughput.ratio", Ratio(many, load => load.PerSecond), "1", "at least 1.2"),
            new("orders.sql.c1.p50.ratio", Ratio(single, load => load.P50), "1", "at most 1.1"),
            new("orders.sql.c16.p99.ratio", Ratio(many, load => load.P99), "1", ""),
            new("orders.sql.c16.throughput", Statistics.Median(many.Select(pair => pair.Sql.PerSecond)), "1/s", ""),
            new("orders.sql.c1.p50", Statistics.Median(single.Select(pair => pair.Sql.P50)), "ms", ""),
        ]);

        async Task<(Load Ours, Load Sql)> PairAsync(int customers, bool isOursFirst)
        {
            var ours = isOursFirst ? await LoadAsync(redis.Ours, _ => redis.SettleAsync()) : null;
            var peer = await LoadAsync(sql.Orders, sql.SettleAsync);
            return (ours ?? await LoadAsync(redis.Ours, _ => redis.SettleAsync()), peer);

            async Task<Load> LoadAsync(Uri url, Func<int, Task> settleAsync)
            {
                var (next, began) = (0, Stopwatch.GetTimestamp());
                var times = await Round.RunAsync(customers, round, _ => redis.OrderAsync(url, Interlocked.Increment(ref next) % Products));
                await settleAsync(times.Count);
                var elapsed = Stopwatch.GetElapsedTime(began);
                return new Load(Statistics.Median(times), Statistics.Percentile(times, 0.99), times.Count / elapsed.TotalSeconds);
            }
        }
    }

    private static double Ratio(List<(Load Ours, Load Sql)> pairs, Func<Load, double> of)
        => Statistics.Median(pairs.Select(pair => of(pair.Ours) / of(pair.Sql)));

    /// <summary>The latency of a round's requests in milliseconds, and its orders per second until all work was done.</summary>
    private sealed record Load(double P50, double P99, double PerSecond)
    {
        public override string ToString() => $"p50 {P50:0.00} ms, p99 {P99:0.0} ms, {PerSecond:0}/s";
    }
}
