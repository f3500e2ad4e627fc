using System.Diagnostics;
using System.Globalization;
using System.Text;
using System.Text.Json;
using AspireRedis.Benchmarks.Growth.Workloads;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Growth;

/// <summary>Runs each feature at a usual size and at ten times that size, and compares the costs.</summary>
internal sealed class GrowthSuite(Selection selection) : ISuite
{
    private const int MaxScenes = 8;

    private static readonly TimeSpan s_sceneTimeout = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_maxRepeatedTime = TimeSpan.FromSeconds(2);

    private static readonly Workload[] s_workloads =
    [
        .. RecordWorkloads.All, .. HistoryWorkloads.All, .. EventWorkloads.All, .. SagaWorkloads.All, .. JobWorkloads.All,
        .. LockWorkloads.All, .. RateLimitWorkloads.All, .. ChannelWorkloads.All, .. OutboxWorkloads.All, .. RequestWorkloads.All,
        .. OperationWorkloads.All,
    ];

    public string Name => "growth";

    public IReadOnlyList<Disk> Disks => [Disk.None];

    public IEnumerable<string> Parts => s_workloads.Select(workload => workload.Name);

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        await using var redis = await OwnServers.StartAsync(Disk.Current.Servers);

        // A worker has no tiered compilation, which would add processor time to whichever size runs first.
        var worker = Worker.Start(this, redis.ConnectionString, selection.Words, $"{quick}");
        var output = await Worker.OutputAsync(worker);
        var comparisons = output.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(Parse).ToList();

        var table = new StringBuilder().AppendLine(Comparison.Heading);
        comparisons.ForEach(comparison => table.AppendLine(comparison.ToRow()));
        var gaps = comparisons.Count(comparison => comparison.HasGap);
        table.AppendLine();
        table.AppendLine(CultureInfo.InvariantCulture, $"{gaps} of {comparisons.Count} workloads have a ratio above their maximum.");
        return new SuiteResult([.. comparisons.SelectMany(comparison => comparison.Measurements)]) { Table = table.ToString() };
    }

    public async Task WorkAsync(string[] arguments)
    {
        var connectionString = arguments[0];
        var selected = new Selection(arguments[1]);
        var period = TimeSpan.FromMilliseconds(bool.Parse(arguments[2]) ? 10 : 120);
        await using var admin = await ConnectionMultiplexer.ConnectAsync($"{connectionString},allowAdmin=true");
        var server = admin.GetServers()[0];

        foreach (var workload in s_workloads.Where(workload => selected.Includes(workload.Name)))
        {
            var start = Stopwatch.GetTimestamp();
            try
            {
                var comparison = await CompareAsync(workload);
                Console.WriteLine(JsonSerializer.Serialize(new Result(workload.Name, comparison.Usual, comparison.Tenfold)));
                Console.Error.WriteLine($"{Stopwatch.GetElapsedTime(start).TotalSeconds,4:0.0} s {comparison.ToRow()}");
            }
            catch (Exception e)
            {
                // The other workloads still run, and the suite fails at its end.
                Console.Error.WriteLine($"{workload.Name} failed: {e}");
                Environment.ExitCode = 1;
            }
        }

        async Task<Comparison> CompareAsync(Workload workload)
        {
            // The first call only compiles the code.
            await MeasureAsync(workload, workload.Size, TimeSpan.Zero);
            var start = Stopwatch.GetTimestamp();
            var first = await MeasureBothAsync(workload);
            if (!first.HasGap || Stopwatch.GetElapsedTime(start) > s_maxRepeatedTime)
            {
                return first;
            }

            // Background work can only add to a cost, so the lower figures of two measurements count.
            var second = await MeasureBothAsync(workload);
            return new Comparison(workload, Cost.Min(first.Usual, second.Usual), Cost.Min(first.Tenfold, second.Tenfold));
        }

        async Task<Comparison> MeasureBothAsync(Workload workload)
        {
            var usual = await MeasureAsync(workload, workload.Size, period);
            var tenfold = await MeasureAsync(workload, workload.Size * Workload.Factor, period);
            return new Comparison(workload, usual, tenfold);
        }

        async Task<Cost> MeasureAsync(Workload workload, int size, TimeSpan length)
        {
            var isInMemory = workload.Via == Via.Memory;
            var meter = new Meter(isInMemory ? null : server, length);
            GC.Collect();
            for (var scenes = 0; scenes < MaxScenes && !meter.HasEnough; scenes++)
            {
                await server.FlushAllDatabasesAsync();
                await using var scene = new Scene(workload.Via, size, connectionString, meter);
                await workload.RunAsync(scene).WaitAsync(s_sceneTimeout);
            }

            return meter.Mean;
        }
    }

    private static Comparison Parse(string line)
    {
        var result = JsonSerializer.Deserialize<Result>(line)!;
        var workload = s_workloads.Single(workload => workload.Name == result.Name);
        return new Comparison(workload, result.Usual, result.Tenfold);
    }

    private sealed record Result(string Name, Cost Usual, Cost Tenfold);
}
