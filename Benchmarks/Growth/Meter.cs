using System.Diagnostics;
using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Growth;

/// <summary>Adds up the cost of the calls of one workload at one size.</summary>
/// <param name="server">The server; null for work in memory.</param>
/// <param name="period">The time that the calls must take together, so that their mean is not noise.</param>
internal sealed class Meter(IServer? server, TimeSpan period)
{
    private Cost _total;
    private int _calls;
    private TimeSpan _elapsed;

    public bool HasEnough => _calls > 0 && _elapsed >= period;

    public Cost Mean => _total / _calls;

    /// <summary>Measures work that uses up its data, such as the drain of a stream.</summary>
    public Task OnceAsync(Func<Task> work) => MeasureAsync(work, TimeSpan.Zero);

    /// <summary>Measures work that can be repeated with the same data. The first call only fills caches.</summary>
    public async Task RepeatAsync(Func<Task> work)
    {
        await work();
        await MeasureAsync(work, period);
    }

    private static Cost ReadProcess()
        => new(0, GC.GetTotalAllocatedBytes(precise: true), Environment.CpuUsage.TotalTime.TotalMilliseconds, 0);

    private async Task MeasureAsync(Func<Task> work, TimeSpan length)
    {
        var before = await ReadServerAsync() + ReadProcess();
        var start = Stopwatch.GetTimestamp();
        do
        {
            await work();
            _calls++;
        }
        while (Stopwatch.GetElapsedTime(start) < length);

        _elapsed += Stopwatch.GetElapsedTime(start);
        var after = ReadProcess() + await ReadServerAsync();
        _total += after - before;
    }

    private async Task<Cost> ReadServerAsync()
    {
        if (server is null)
        {
            return default;
        }

        var sections = await server.InfoAsync();
        var fields = sections.SelectMany(section => section).ToList();
        var seconds = Read("used_cpu_sys") + Read("used_cpu_user");
        return new Cost(Read("total_commands_processed"), 0, 0, seconds * 1000);

        double Read(string name) => double.Parse(fields.First(field => field.Key == name).Value, CultureInfo.InvariantCulture);
    }
}
