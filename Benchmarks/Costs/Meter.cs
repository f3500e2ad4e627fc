using System.Diagnostics;
using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Costs;

/// <summary>Runs a workload, and finds the cost of one operation.</summary>
internal sealed class Meter(ConnectionMultiplexer connection, UnfinishedWork unfinished) : IAsyncDisposable
{
    private const int MinOperations = 1000;

    // Many callers keep a backlog, as under load. One caller waits for the end of each operation.
    private const int Backlog = 2000;

    public static async Task<Meter> ConnectAsync(string connectionString, UnfinishedWork unfinished)
        => new(await ConnectionMultiplexer.ConnectAsync($"{connectionString},allowAdmin=true"), unfinished);

    public async Task<Cost> MeasureAsync(Workload workload, int callers, TimeSpan length)
    {
        var maxUnfinished = callers == 1 ? 0 : Backlog;
        var operations = 0L;
        var before = await ReadAsync();
        var start = Stopwatch.GetTimestamp();
        await Task.WhenAll(Enumerable.Range(0, callers).Select(_ => Task.Run(CallAsync)));
        await unfinished.WaitUntilAtMostAsync(0);
        var after = await ReadAsync();
        return after.Since(before, operations);

        async Task CallAsync()
        {
            while (Interlocked.Read(ref operations) < MinOperations || Stopwatch.GetElapsedTime(start) < length)
            {
                await workload.RunAsync();
                Interlocked.Increment(ref operations);
                await unfinished.WaitUntilAtMostAsync(maxUnfinished);
            }
        }
    }

    public ValueTask DisposeAsync() => connection.DisposeAsync();

    private async Task<Cost> ReadAsync()
    {
        var primary = connection.GetServers().First(server => !server.IsReplica);
        var sections = await primary.InfoAsync();
        var fields = sections.SelectMany(section => section).ToList();
        return new Cost(
            Stopwatch.GetElapsedTime(0).TotalSeconds,
            GC.GetTotalAllocatedBytes(precise: true),
            Read("total_commands_processed"),
            Environment.CpuUsage.TotalTime.TotalSeconds,
            Read("used_cpu_sys") + Read("used_cpu_user"));

        double Read(string name) => double.Parse(fields.First(field => field.Key == name).Value, CultureInfo.InvariantCulture);
    }
}
