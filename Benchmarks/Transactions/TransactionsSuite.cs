using System.Globalization;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Benchmarks.Transactions;

/// <summary>Compares transactions on a single primary with a hand-written script that has the same effect.</summary>
internal sealed class TransactionsSuite : ISuite
{
    private const int Processes = 4;

    public string Name => "transactions";

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var (length, rounds) = (TimeSpan.FromSeconds(quick ? 1 : 2), quick ? 1 : 5);
        var topology = RedisTopology.Create(new RedisTopologyOptions { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.None });
        await using var redis = await LocalRedis.StartAsync(topology);
        await using var client = new TransactionClient(topology.ConnectionString);
        await Round.MediansAsync(50, Round.WarmUp, _ => client.AddAsync(Any(1000)), _ => client.AddByScriptAsync(Any(1000)));

        var latency = await Round.MediansAsync(1, length * rounds, _ => client.AddAsync(Any(20)), _ => client.AddByScriptAsync(Any(20)));
        var maxRuns = 0.0;
        List<Measurement> measurements =
        [
            new("tx.c1.p50.ratio", latency[0] / latency[1], "1", "at most 2"),
            new("tx.c1.p50.ms", latency[0], "ms", ""),
            .. await CompareAsync("wide", "at least 0.25", ours => InProcessAsync(ours, 100_000)),
            .. await CompareAsync("hot", "at least 0.5", ours => InProcessAsync(ours, 1)),
            .. await CompareAsync("hot4", "at least 0.1", InProcessesAsync),
        ];
        return new SuiteResult([.. measurements, new("tx.hot4.max_runs", maxRuns, "runs", "at most 4")]);

        async Task<Measurement[]> CompareAsync(string name, string target, Func<bool, Task<double>> rateAsync)
        {
            List<(double Ours, double Bare)> rates = [];
            for (var round = 0; round < rounds; round++)
            {
                await client.Database.KeyDeleteAsync(["bare-events", "events:counted:{default}"]);
                rates.Add((await rateAsync(true), await rateAsync(false)));
            }
            Console.WriteLine($"  {name}: {string.Join(", ", rates.Select(rate => $"{rate.Ours:0} against {rate.Bare:0}"))}");
            return
            [
                new($"tx.{name}.throughput.ratio", Statistics.Median(rates.Select(rate => rate.Ours / rate.Bare)), "1", target),
                new($"tx.{name}.throughput", Statistics.Median(rates.Select(rate => rate.Ours)), "1/s", ""),
            ];
        }

        async Task<double> InProcessAsync(bool ours, int records)
            => (await Round.RunAsync(50, length, _ => ours ? client.AddAsync(Any(records)) : client.AddByScriptAsync(Any(records)))).Count
                / length.TotalSeconds;

        async Task<double> InProcessesAsync(bool ours)
        {
            // Four processes need long to compile their code on a small machine.
            var (id, start) = ($"{Guid.NewGuid()}", DateTime.UtcNow.AddSeconds(quick ? 5 : 12));
            string[] arguments = [topology.ConnectionString, $"{ours}", id, $"{start.Ticks}", $"{(start + length).Ticks}"];
            var workers = Enumerable.Range(0, Processes).Select(_ => Worker.OutputAsync(Worker.Start(this, arguments)));
            var results = (await Task.WhenAll(workers)).Select(output => Array.ConvertAll(output.Split(' '), Number)).ToList();
            if (ours && (await client.Store.GetAsync<Counter>(id))?.Value is var total && total != results.Sum(result => result[0]))
            {
                throw new InvalidOperationException($"The counter is {total}, which is not the number of commits.");
            }
            maxRuns = Math.Max(maxRuns, results.Max(result => result[2]));
            return results.Sum(result => result[1]) / length.TotalSeconds;
        }
    }

    /// <summary>
    /// Runs 16 callers on one record. Prints the total calls, the measured calls, and the most runs that any call needed.
    /// </summary>
    public async Task WorkAsync(string[] arguments)
    {
        await using var client = new TransactionClient(arguments[0]);
        Func<string, Task> addAsync = bool.Parse(arguments[1]) ? client.AddAsync : client.AddByScriptAsync;
        var (start, end) = (new DateTime(Number(arguments[3]), DateTimeKind.Utc), new DateTime(Number(arguments[4]), DateTimeKind.Utc));
        var measured = 0;
        var all = await Round.RunAsync(16, end - DateTime.UtcNow, async _ =>
        {
            await addAsync(arguments[2]);
            Interlocked.Add(ref measured, DateTime.UtcNow >= start ? 1 : 0);
        });
        Console.Write($"{all.Count} {measured} {client.MaxRuns}");
    }

    private static string Any(int records) => Random.Shared.Next(records).ToString(CultureInfo.InvariantCulture);

    private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);
}
