using System.Globalization;
using System.Text;
using OxyPlot;

namespace AspireRedis.Benchmarks;

/// <summary>Writes a suite's results to a page with a table and charts.</summary>
internal static class Report
{
    public static async Task WriteAsync(string folder, ISuite suite, SuiteResult result, bool quick)
    {
        Directory.CreateDirectory(folder);
        var page = new StringBuilder();
        page.AppendLine(CultureInfo.InvariantCulture, $"# Benchmark: {suite.Name}");
        page.AppendLine();
        page.AppendLine(CultureInfo.InvariantCulture,
            $"`dotnet run -c Release --project Benchmarks -- {suite.Name}{(quick ? " --quick" : "")}`, "
            + $"{DateTime.UtcNow:yyyy-MM-dd}, {Environment.ProcessorCount} cores. [What the names mean](README.md)");
        page.AppendLine();
        page.AppendLine("| name | value | unit | target |");
        page.AppendLine("|---|---:|---|---|");
        foreach (var m in result.Measurements)
        {
            page.AppendLine(CultureInfo.InvariantCulture, $"| `{m.Name}` | {m.Value:0.###} | {m.Unit} | {m.Target} |");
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
        await File.WriteAllTextAsync(Path.Combine(folder, suite.Name + ".md"), page.ToString());
    }
}
