using System.Globalization;
using System.Text;
using OxyPlot;

namespace AspireRedis.Benchmarks;

/// <summary>Writes a suite's results to its page, and keeps the text above them.</summary>
internal static class Report
{
    private const string Results = "## Results";

    public static async Task WriteAsync(string folder, ISuite suite, SuiteResult result, bool quick)
    {
        Directory.CreateDirectory(folder);
        var path = Path.Combine(folder, suite.Name + ".md");
        var earlier = File.Exists(path) ? await File.ReadAllTextAsync(path) : $"# Benchmark: {suite.Name}\n\n";
        var page = new StringBuilder(earlier.Split(Results)[0]);
        page.AppendLine(Results);
        page.AppendLine();
        page.AppendLine(CultureInfo.InvariantCulture,
            $"`dotnet run -c Release --project Benchmarks -- {suite.Name}{(quick ? " --quick" : "")}`, "
            + $"{DateTime.UtcNow:yyyy-MM-dd}, {Environment.ProcessorCount} cores. [How to read the figures](README.md)");
        page.AppendLine();
        var missed = result.Measurements.Where(m => m.MissesTarget()).Select(m => $"`{m.Name}`").DefaultIfEmpty("none");
        page.AppendLine(CultureInfo.InvariantCulture, $"**Missed targets:** {string.Join(", ", missed)}.");
        page.AppendLine();
        page.AppendLine("| name | value | unit | target |");
        page.AppendLine("|---|---:|---|---|");
        foreach (var m in result.Measurements)
        {
            var target = m.MissesTarget() ? $"{m.Target}: **missed**" : m.Target;
            page.AppendLine(CultureInfo.InvariantCulture, $"| `{m.Name}` | {m.Value:0.###} | {m.Unit} | {target} |");
        }
        foreach (var chart in result.Charts)
        {
            var file = chart.FileName + ".svg";
            // Without this padding, labels would be cut off, because browsers draw text wider than the exporter expects.
            chart.Plot.Padding = new OxyThickness(56, 8, 32, 16);
            await using (var stream = File.Create(Path.Combine(folder, file)))
            {
                new SvgExporter { Width = 720, Height = 360, IsDocument = true }.Export(chart.Plot, stream);
            }
            page.AppendLine();
            page.AppendLine(CultureInfo.InvariantCulture, $"![{chart.Caption}]({file})");
        }
        await File.WriteAllTextAsync(path, page.ToString());
    }
}
