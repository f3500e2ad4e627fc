namespace AspireRedis.Benchmarks;

/// <summary>A set of benchmarks that can be run by name. Each suite starts the Redis nodes that it needs.</summary>
internal interface ISuite
{
    string Name { get; }

    /// <summary>Gets the disks on which the suite runs.</summary>
    IReadOnlyList<Disk> Disks => [Disk.Local, Disk.Slow];

    /// <summary>Gets the names of the parts that can run by themselves; see <see cref="Selection"/>.</summary>
    IEnumerable<string> Parts => [];

    /// <summary>Runs the benchmarks and prints their progress, because some suites take minutes.</summary>
    /// <param name="quick">Whether to do a short run, whose results vary more.</param>
    Task<SuiteResult> RunAsync(bool quick);

    /// <summary>
    /// Runs the part of the benchmark that belongs in a worker process (see <see cref="Worker"/>), and prints its results.
    /// </summary>
    Task WorkAsync(string[] arguments) => throw new NotSupportedException($"The suite {Name} does not use worker processes.");
}

/// <summary>The measurements and charts of a suite.</summary>
internal sealed record SuiteResult(IReadOnlyList<Measurement> Measurements)
{
    public IReadOnlyList<Chart> Charts { get; init; } = [];

    /// <summary>Gets a Markdown table to show instead of the measurements; null for one row for each measurement.</summary>
    public string? Table { get; init; }
}

/// <summary>A chart in a report. <see cref="FileName"/> does not include the extension.</summary>
internal sealed record Chart(string FileName, string Caption, OxyPlot.PlotModel Plot);
