using AspireRedis.Benchmarks.RateLimits;

namespace AspireRedis.Benchmarks.Glue;

/// <summary>Measures rate limits and live updates.</summary>
internal sealed class GlueSuite : ISuite
{
    public string Name => "glue";

    public IReadOnlyList<Disk> Disks => [Disk.Local, Disk.Slow, Disk.None];

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        List<Measurement> measurements = [];
        measurements.AddRange(await RateLimitRounds.RunAsync(quick));
        measurements.AddRange(await LiveUpdates.RunAsync(quick));
        return new SuiteResult(measurements);
    }
}
