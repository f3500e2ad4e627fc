using System.Diagnostics;
using System.Text.RegularExpressions;
using AspireRedis.Benchmarks.Availability;
using AspireRedis.Contracts;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>
/// Measures orders through the real services, from the POST request to the mail. Compares them with the cheapest possible service
/// (<see cref="FloorService"/>) in the same run.
/// </summary>
/// <param name="partitions">The number of partitions of the shop's keys.</param>
internal sealed partial class OrdersSuite(int partitions) : ISuite
{
    private const int Products = OrderRound.Products;
    private const int Customers = 16;

    public string Name => "orders";

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        List<Measurement> measurements = [];
        Console.WriteLine($"  level Replica, {partitions} partitions");
        await using var system = await OrderSystem.StartAsync(this, partitions);
        await MeasureAsync(system, quick, measurements);
        return new SuiteResult(measurements);
    }

    public Task WorkAsync(string[] arguments)
        => arguments is [FloorService.Verb, var url, var redis, .. var next]
            ? FloorService.RunAsync(url, redis, next.FirstOrDefault())
            : arguments is [TelemetrySink.Verb, var sink] ? TelemetrySink.RunAsync(sink)
            : throw new ArgumentException("floor URL REDIS [NEXT] | telemetry-sink URL", nameof(arguments));

    /// <summary>Places orders until .NET has optimized the code. Otherwise, the first rounds would mostly measure the compiler.</summary>
    private static async Task WarmUpAsync(OrderSystem system)
    {
        Console.WriteLine("  warming up");
        foreach (var customers in (int[])[Customers, 1])
        {
            await OrderRound.RunAsync(system, system.TwoHops, customers, TimeSpan.FromSeconds(8));
            await OrderRound.RunAsync(system, system.Ours, customers, TimeSpan.FromSeconds(20));
        }
    }

    private static async Task MeasureAsync(OrderSystem system, bool quick, List<Measurement> measurements)
    {
        var round = TimeSpan.FromSeconds(quick ? 3 : 8);
        var next = 0;
        await system.AddProductsAsync(0, 1000);
        Task OursAsync(int customer) => system.OrderAsync(system.Ours, Interlocked.Increment(ref next) % Products);
        Task FloorAsync(int customer) => system.OrderAsync(system.Floor, Interlocked.Increment(ref next) % Products);
        Task TwoHopsAsync(int customer) => system.OrderAsync(system.TwoHops, Interlocked.Increment(ref next) % Products);

        await WarmUpAsync(system);

        var (single, hops, rounds) = (new List<double>(), new List<double>(), quick ? 3 : 5);
        var ratios = new List<double>();
        for (var i = 0; i < rounds; i++)
        {
            var floor = await Round.RunAsync(1, round, FloorAsync);
            var two = await Round.RunAsync(1, round, TwoHopsAsync);
            var ours = await Round.RunAsync(1, round, OursAsync);
            ratios.Add(Statistics.Median(ours) / Statistics.Median(two));
            single.AddRange(ours);
            hops.AddRange(two);
            Console.WriteLine($"  1 customer: p50 {Statistics.Median(ours):0.00} ms, p99 {Statistics.Percentile(ours, 0.99):0.0} ms; "
                + $"two hops {Statistics.Median(two):0.00} ms, floor {Statistics.Median(floor):0.00} ms");
        }
        measurements.Add(new("orders.c1.p50.ratio", Statistics.Median(ratios), "1", ""));
        measurements.Add(new("orders.c1.p50", Statistics.Median(single), "ms", ""));
        measurements.Add(new("orders.c1.p99", Statistics.Percentile(single, 0.99), "ms", ""));

        var (throughput, loads) = (new List<double>(), new List<OrderRound>());
        for (var i = 0; i < rounds; i++)
        {
            var two = await Round.RunAsync(Customers, round, TwoHopsAsync);
            var ours = await OrderRound.RunAsync(system, system.Ours, Customers, round);
            loads.Add(ours);
            throughput.Add(ours.PerSecond / (two.Count / round.TotalSeconds));
            Console.WriteLine($"  {Customers} customers: {ours.Times.Count / round.TotalSeconds:0}/s placed, "
                + $"{ours.PerSecond:0}/s until mailed, p50 {Statistics.Median(ours.Times):0.0} ms; "
                + $"two hops {two.Count / round.TotalSeconds:0}/s; {ours.RedisCpu:0} us, {ours.RedisCommands:0.0} commands, {ours.RedisBytes:0} bytes");
            if (i == 0)
            {
                Console.WriteLine($"    {ours.RedisProfile}");
            }
        }
        var perSecond = MedianOf(r => r.PerSecond);
        measurements.Add(new("orders.c16.throughput.ratio", Statistics.Median(throughput), "1", ""));
        measurements.Add(new("orders.c16.throughput", perSecond, "1/s", ""));
        measurements.Add(new("orders.redis_cpu.us", MedianOf(r => r.RedisCpu), "us", "at most 250"));
        measurements.Add(new("orders.cpu.us", MedianOf(r => r.ServiceCpu.Sum(s => s.Microseconds)), "us", "at most 800"));
        measurements.AddRange(loads[0].ServiceCpu.Select((service, at) => new Measurement(
            $"orders.cpu.{service.Name.ToLowerInvariant()}.us", MedianOf(r => r.ServiceCpu[at].Microseconds), "us", "")));
        measurements.Add(new("orders.redis_commands", MedianOf(r => r.RedisCommands), "1", "at most 60"));
        measurements.Add(new("orders.redis_bytes", MedianOf(r => r.RedisBytes), "B", ""));
        measurements.Add(new("orders.redis_bytes.kept", await KeptAsync(system.Database, system.Server, system.Partitions), "B", "at most 900"));

        // Sends orders at a fixed rate, without waiting for earlier responses.
        await using (var load = WriteLoad.Start((int)(perSecond / 2), OursAsync))
        {
            await Task.Delay(round + round);
            await load.StopAsync();
            var times = load.Samples.Select(s => s.Milliseconds).ToArray();
            measurements.Add(new("orders.half_load.p50", Statistics.Median(times), "ms", ""));
            measurements.Add(new("orders.half_load.p99.ratio", Statistics.Percentile(times, 0.99) / Statistics.Median(times), "1", "at most 4"));
        }

        foreach (var lines in (int[])[3, 10])
        {
            var times = await Round.RunAsync(1, round, _ => system.OrderAsync(system.Ours,
                [.. Enumerable.Range(Interlocked.Add(ref next, lines), lines).Select(n => n % Products)]));
            measurements.Add(new($"orders.lines{lines}.p50", Statistics.Median(times), "ms", ""));
        }
        foreach (var (name, products) in ((string, int)[])[("hot", 1), ("wide", 1000)])
        {
            var times = await Round.RunAsync(Customers, round, _ => system.OrderAsync(system.Ours,
                Interlocked.Increment(ref next) % products));
            measurements.Add(new($"orders.c16.{name}", times.Count / round.TotalSeconds, "1/s", ""));
        }

        var first = new List<double>();
        for (var i = 0; i < rounds; i++)
        {
            await system.StartServicesAsync();
            var began = Stopwatch.GetTimestamp();
            await OursAsync(0);
            first.Add(Stopwatch.GetElapsedTime(began).TotalMilliseconds);
            Console.WriteLine($"  the first order after a start: {first[^1]:0} ms");
        }
        measurements.Add(new("orders.first.ratio", Statistics.Median(first) / Statistics.Median(single), "1", "at most 5"));
        if (quick)
        {
            return;
        }

        // Measures with and without the exporter in turns, so that other work on the machine affects both equally.
        var exported = new Dictionary<string, List<double>>();
        for (var i = 0; i < 2; i++)
        {
            foreach (var (name, telemetry) in ((string, bool)[])[("off", false), ("on", true)])
            {
                await system.StartServicesAsync(telemetry);
                await Round.RunAsync(Customers, round, OursAsync);
                Add($"c1.p50 {name}", Statistics.Median(await Round.RunAsync(1, round, OursAsync)));
                var loaded = await OrderRound.RunAsync(system, system.Ours, Customers, round);
                Add($"c16 {name}", loaded.PerSecond);
                Add($"cpu {name}", loaded.ServiceCpu.Sum(s => s.Microseconds));
            }
        }
        measurements.Add(new("orders.telemetry.c1.p50.ratio", Exported("c1.p50"), "1", ""));
        measurements.Add(new("orders.telemetry.c16.throughput.ratio", Exported("c16"), "1", ""));
        measurements.Add(new("orders.telemetry.cpu.ratio", Exported("cpu"), "1", ""));
        await system.StartServicesAsync();

        await Round.RunAsync(Customers, round, OursAsync);
        var few = Statistics.Median(await Round.RunAsync(1, round, WideAsync(1000)));
        foreach (var products in (int[])[100_000, 1_000_000])
        {
            await system.AddProductsAsync(1000, products - 1000);
            var many = Statistics.Median(await Round.RunAsync(1, round, WideAsync(products)));
            measurements.Add(new($"orders.growth.1e{Math.Log10(products):0}", many / few, "1", products == 1_000_000 ? "at most 1.2" : ""));
        }

        double MedianOf(Func<OrderRound, double> of) => Statistics.Median(loads.Select(of));

        void Add(string name, double value) => exported[name] = [.. exported.GetValueOrDefault(name, []), value];

        double Exported(string name) => Statistics.Median(exported[$"{name} on"]) / Statistics.Median(exported[$"{name} off"]);

        Func<int, Task> WideAsync(int products) => _ => system.OrderAsync(system.Ours, Random.Shared.Next(products));
    }

    /// <summary>
    /// Returns the memory that an order needs permanently, in bytes: its keys that do not expire, and its share of the indexes.
    /// Leaves out events. Prints the memory of each kind of key.
    /// </summary>
    private static async Task<double> KeptAsync(IDatabase database, IServer server, ShopPartitions partitions)
    {
        const int Sample = 200;
        const int IdLength = 32;
        var orders = new HashSet<string>(Sample);
        await foreach (var key in server.KeysAsync(pattern: "order:{*", pageSize: 1000))
        {
            if (((string)key!).Split(':')[^1] is { Length: IdLength } id && orders.Count < Sample)
            {
                orders.Add(id);
            }
        }
        var kept = 0L;
        var kinds = new Dictionary<string, long>();
        await foreach (var key in server.KeysAsync(pattern: "*", pageSize: 1000))
        {
            if (Array.Find(((string)key!).Split(':', '/'), orders.Contains) is not { } order)
            {
                continue;
            }
            var bytes = (long)await database.ExecuteAsync("MEMORY", "USAGE", key);
            var expires = await database.KeyTimeToLiveAsync(key) is not null;
            kept += expires ? 0 : bytes;
            var kind = ProductName().Replace(((string)key!).Replace(order, "ID", StringComparison.Ordinal), "SKU") + (expires ? " (expires)" : "");
            kinds[kind] = kinds.GetValueOrDefault(kind) + bytes;
        }
        kept += await ShareAsync("index:order", ":paid") + await ShareAsync("index:order", ":of-customer/alice");
        Console.WriteLine($"  bytes of an order: {string.Join(", ", kinds.OrderByDescending(k => k.Value).Select(k => $"{k.Key} {k.Value / Sample}"))}");
        return kept / (double)Sample;

        async Task<long> ShareAsync(string name, string suffix)
        {
            var (bytes, entries) = (0L, 0L);
            foreach (var key in ShopStreams.KeysOf(name, partitions.Orders).Select(start => start + suffix))
            {
                bytes += (long?)await database.ExecuteAsync("MEMORY", "USAGE", key, "SAMPLES", "0") ?? 0;
                entries += await database.KeyTypeAsync(key) == RedisType.SortedSet ? await database.SortedSetLengthAsync(key)
                    : await database.StreamLengthAsync(key);
            }
            return kinds[name + suffix] = bytes * Sample / entries;
        }
    }

    [GeneratedRegex(@"P-\d+")]
    private static partial Regex ProductName();
}
