using System.Globalization;
using AspireRedis.Harness;

namespace AspireRedis.Benchmarks.Operations;

/// <summary>Measures what one operation costs a service and its primary. See Benchmarks/Costs.</summary>
internal sealed class CostsSuite(Selection selection) : ISuite
{
    public string Name => "costs";

    public IReadOnlyList<Disk> Disks => [Disk.Local];

    public IEnumerable<string> Parts => ["read", "commit", "delivery", "step", "request", "lock"];

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var warmUpSeconds = quick ? "6" : "15";
        var seconds = quick ? "4" : "15";
        await using var servers = await OwnServers.StartAsync(Disk.Current.Servers);
        string[] arguments = [servers.ConnectionString, "1,32", warmUpSeconds, seconds, .. Parts.Where(selection.Includes)];
        await using var service = ServiceProcess.StartDotNet(BuiltProject.Path("Benchmarks/Costs"), arguments: arguments);
        if (await service.WaitForExitAsync(TimeSpan.FromMinutes(15)) != 0)
        {
            throw new InvalidOperationException($"The measurement failed:\n{service.Output}");
        }

        return new SuiteResult([.. service.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(Parse)]);
    }

    private static Measurement Parse(string line)
    {
        var words = line.Split(' ');
        return new Measurement(words[0], double.Parse(words[1], CultureInfo.InvariantCulture), words[2]);
    }
}
