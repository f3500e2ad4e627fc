using System.Diagnostics;
using System.Text.RegularExpressions;
using AspireRedis.Benchmarks.Availability;
using AspireRedis.Contracts;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>
/// Measures orders through the real services, from the POST request to the mail. Compares them with the cheapest possible service
/// (<see cref="FloorService"/>), and with one that a team would write without this project (<see cref="PeerService"/>), in the same run.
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
        await using (var system = await OrderSystem.StartAsync(this, "Replica", partitions))
        {
            await MeasureAsync(system, quick, measurements);
        }
        Console.WriteLine("  level Memory");
        await using (var system = await OrderSystem.StartAsync(this, "Memory", partitions))
        {
            await ComparePeerAsync(system, quick, measurements);
        }
        return new SuiteResult(measurements);
    }

    public Task WorkAsync(string[] arguments)
        => arguments is [FloorService.Verb, var url, var redis, .. var next]
            ? FloorService.RunAsync(url, redis, next.FirstOrDefault())
            : arguments is [PeerService.Verb, var peer, var server] ? PeerService.RunAsync(peer, server)
            : arguments is [TelemetrySink.Verb, var sink] ? TelemetrySink.RunAsync(sink)
            : throw new ArgumentException("floor URL REDIS [NEXT] | peer URL REDIS | telemetry-sink URL", nameof(arguments));

    /// <summary>Places orders until .NET has optimized the code. Otherwise, the first rounds would mostly measure the compiler.</summary>
    private static async Task WarmUpAsync(OrderSystem system, Uri baseline)
    {
        Console.WriteLine("  warming up");
        foreach (var customers in (int[])[Customers, 1])
        {
            await OrderRound.RunAsync(system, baseline, customers, TimeSpan.FromSeconds(8));
            await OrderRound.RunAsync(system, system.Ours, customers, TimeSpan.FromSeconds(20));
        }
    }

    /// <summary>Compares the shop with <see cref="PeerService"/>, in turns.</summary>
    private static async Task ComparePeerAsync(OrderSystem system, bool quick, List<Measurement> measurements)
    {
        var (round, rounds) = (TimeSpan.FromSeconds(quick ? 3 : 8), quick ? 3 : 5);
        await system.AddProductsAsync(0, Products);
        var (single, many) = (new List<(OrderRound Ours, OrderRound Peer)>(), new List<(OrderRound Ours, OrderRound Peer)>());
        await WarmUpAsync(system, system.Peer);
        for (var i = 0; i < rounds; i++)
        {
            foreach (var (customers, results) in ((int, List<(OrderRound, OrderRound)>)[])[(1, single), (Customers, many)])
            {
                var peer = await OrderRound.RunAsync(system, system.Peer, customers, round);
                var ours = await OrderRound.RunAsync(system, system.Ours, customers, round);
                Console.WriteLine($"  {customers} customers: {Text(ours)}; peer {Text(peer)}");
                results.Add((ours, peer));
            }
        }
        measurements.Add(new("orders.memory.c1.p50", Statistics.Median(single.SelectMany(r => r.Ours.Times)), "ms", ""));
        measurements.Add(new("orders.peer.c1.p50.ratio", Ratio(single, r => Statistics.Median(r.Times)), "1", "at most 1.5"));
        measurements.Add(new("orders.peer.c16.throughput.ratio", Ratio(many, r => r.PerSecond), "1", "at least 0.5"));
        measurements.Add(new("orders.peer.c16.p99.ratio", Ratio(many, r => Statistics.Percentile(r.Times, 0.99)), "1", "below 1"));
        measurements.Add(new("orders.peer.redis_cpu.ratio", Ratio(many, r => r.RedisCpu), "1", ""));

        static string Text(OrderRound round) => $"p50 {Statistics.Median(round.Times):0.00} ms, "
            + $"p99 {Statistics.Percentile(round.Times, 0.99):0.0} ms, {round.PerSecond:0}/s, {round.RedisCpu:0} us of Redis";

        static double Ratio(List<(OrderRound Ours, OrderRound Peer)> rounds, Func<OrderRound, double> of)
            => Statistics.Median(rounds.Select(r => of(r.Ours) / of(r.Peer)));
    }

    private static async Task MeasureAsync(OrderSystem system, bool quick, List<Measurement> measurements)
    {
        var round = TimeSpan.FromSeconds(quick ? 3 : 8);
        var next = 0;
        await system.AddProductsAsync(0, 1000);
        Task OursAsync(int customer) => system.OrderAsync(system.Ours, Interlocked.Increment(ref next) % Products);
        Task FloorAsync(int customer) => system.OrderAsync(system.Floor, Interlocked.Increment(ref next) % Products);
        Task TwoHopsAsync(int customer) => system.OrderAsync(system.TwoHops, Interlocked.Increment(ref next) % Products);

        await WarmUpAsync(system, system.TwoHops);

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
        measurements.Add(new("orders.c1.p50.ratio", Statistics.Median(ratios), "1", "at most 3"));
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
        measurements.Add(new("orders.c16.throughput.ratio", Statistics.Median(throughput), "1", "at least 0.35"));
        measurements.Add(new("orders.c16.throughput", perSecond, "1/s", ""));
        measurements.Add(new("orders.redis_cpu.us", MedianOf(r => r.RedisCpu), "us", "at most 250"));
        measurements.Add(new("orders.cpu.us", MedianOf(r => r.ServiceCpu.Sum(s => s.Microseconds)), "us", "at most 800"));
        measurements.AddRange(loads[0].ServiceCpu.Select((service, at) => new Measurement(
            $"orders.cpu.{service.Name.ToLowerInvariant()}.us", MedianOf(r => r.ServiceCpu[at].Microseconds), "us", "")));
        measurements.Add(new("orders.redis_commands", MedianOf(r => r.RedisCommands), "1", "at most 30"));
        measurements.Add(new("orders.redis_bytes", MedianOf(r => r.RedisBytes), "B", "at most 1300"));
        measurements.Add(new("orders.redis_bytes.kept", await KeptAsync(system.Database, system.Server, system.Partitions), "B", "at most 700"));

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
    /// Returns the memory that an order needs permanently, in bytes: its keys that do not expire, and its share of the lists of orders.
    /// Leaves out events that are trimmed and records that expire. Prints the memory of each kind of key.
    /// </summary>
    private static async Task<double> KeptAsync(IDatabase database, IServer server, ShopPartitions partitions)
    {
        const int Sample = 200;
        const int IdLength = 32;
        var orders = new HashSet<string>(Sample);
        await foreach (var key in server.KeysAsync(pattern: "order:{*", pageSize: 1000))
        {
            if (((string)key!).Split(':', '{', '}')[^(partitions.Count == 1 ? 2 : 1)] is { Length: IdLength } id && orders.Count < Sample)
            {
                orders.Add(id);
            }
        }
        var kept = 0L;
        var kinds = new Dictionary<string, long>();
        await foreach (var key in server.KeysAsync(pattern: "*", pageSize: 1000))
        {
            if (Array.Find(((string)key!).Split(':', '{', '}', '-'), orders.Contains) is not { } order)
            {
                continue;
            }
            var bytes = (long)await database.ExecuteAsync("MEMORY", "USAGE", key);
            var expires = await database.KeyTimeToLiveAsync(key) is not null;
            kept += expires ? 0 : bytes;
            var kind = ProductName().Replace(((string)key!).Replace(order, "ID", StringComparison.Ordinal), "SKU") + (expires ? " (expires)" : "");
            kinds[kind] = kinds.GetValueOrDefault(kind) + bytes;
        }
        const string Settled = "orders:settled";
        const string OfCustomer = "customer:alice:orders";
        await ShareAsync(partitions.OrderPlaced.Key, number => partitions.OrderPlaced.Partition(number).Key);
        await ShareAsync(partitions.Email.Key, number => partitions.Email.Partition(number).Key);
        await ShareAsync(Settled, number => ShopPartitions.KeyIn(Settled, partitions.Orders, number));
        await ShareAsync(OfCustomer,
            number => partitions.Count == 1 ? "customer:{alice}:orders" : $"customer:{partitions.Orders.TagOf(number)}:alice:orders");
        kept += kinds[Settled] + kinds[OfCustomer];
        Console.WriteLine($"  bytes of an order: {string.Join(", ", kinds.OrderByDescending(k => k.Value).Select(k => $"{k.Key} {k.Value / Sample}"))}");
        return kept / (double)Sample;

        async Task ShareAsync(string kind, Func<int, string> keyOf)
        {
            var (bytes, entries) = (0L, 0L);
            for (var number = 0; number < partitions.Count; number++)
            {
                var key = keyOf(number);
                bytes += (long?)await database.ExecuteAsync("MEMORY", "USAGE", key, "SAMPLES", "0") ?? 0;
                entries += await database.KeyTypeAsync(key) == RedisType.SortedSet ? await database.SortedSetLengthAsync(key)
                    : await database.StreamLengthAsync(key);
            }
            kinds[kind] = bytes * Sample / entries;
        }
    }

    [GeneratedRegex(@"P-\d+")]
    private static partial Regex ProductName();
}
