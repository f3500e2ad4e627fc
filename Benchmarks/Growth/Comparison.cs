using System.Globalization;

namespace AspireRedis.Benchmarks.Growth;

/// <summary>The cost of a workload at its usual size, and at ten times that size.</summary>
internal sealed record Comparison(Workload Workload, Cost Usual, Cost Tenfold)
{
    public const string Heading = """
        | workload | usual size | max | commands | ratio | KB | ratio | ms | ratio | Redis ms | ratio |
        |---|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|
        """;

    public bool HasGap => Figures.Any(IsGap);

    public IEnumerable<Measurement> Measurements => Figures.Where(figure => figure.IsMeasured).SelectMany(MeasurementsOf);

    private Figure[] Figures =>
    [
        new("commands", "1", Usual.Commands, Tenfold.Commands),
        new("allocated", "KB", Usual.Bytes / 1000, Tenfold.Bytes / 1000),
        new("cpu", "ms", Usual.ClientMs, Tenfold.ClientMs),
        new("redis_cpu", "ms", Usual.ServerMs, Tenfold.ServerMs),
    ];

    /// <summary>Returns a row of a Markdown table, in which each ratio above the maximum is bold.</summary>
    public string ToRow()
    {
        var cells = string.Join(" | ", Figures.Select(CellsOf));
        return $"| `{Workload.Name}` | {Workload.Size} {Workload.Unit} | {Workload.MaxRatio} | {cells} |";
    }

    private bool IsGap(Figure figure) => figure.IsMeasured && figure.Ratio > Workload.MaxRatio;

    private string CellsOf(Figure figure)
    {
        if (!figure.IsMeasured)
        {
            return "- | -";
        }

        var usual = figure.Usual.ToString(figure.Usual < 10 ? "0.###" : "0", CultureInfo.InvariantCulture);
        var ratio = figure.Ratio.ToString("0.0", CultureInfo.InvariantCulture);
        return IsGap(figure) ? $"{usual} | **{ratio}**" : $"{usual} | {ratio}";
    }

    private Measurement[] MeasurementsOf(Figure figure) =>
    [
        new($"growth.{Workload.Name}.{figure.Name}", figure.Usual, figure.Unit),
        new($"growth.{Workload.Name}.{figure.Name}.ratio", figure.Ratio, "1"),
    ];

    private sealed record Figure(string Name, string Unit, double Usual, double Tenfold)
    {
        public bool IsMeasured => Usual > 0;

        public double Ratio => Tenfold / Usual;
    }
}
