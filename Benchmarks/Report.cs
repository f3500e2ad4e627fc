using System.Globalization;
using System.Text;
using OxyPlot;

namespace AspireRedis.Benchmarks;

/// <summary>Writes a suite's results and charts as a Markdown page.</summary>
internal static class Report
{
    public static async Task WriteAsync(string folder, ISuite suite, OrderedDictionary<Disk, SuiteResult> results, bool quick)
    {
        Directory.CreateDirectory(folder);
        var path = Path.Combine(folder, suite.Name + ".md");
        var page = new StringBuilder($"# Benchmark: {suite.Name}\n\n");
        page.AppendLine(CultureInfo.InvariantCulture,
            $"`dotnet run -c Release --project Benchmarks -- {suite.Name}{(quick ? " --quick" : "")}`, "
            + $"{DateTime.UtcNow:yyyy-MM-dd}, {Environment.ProcessorCount} cores.");
        page.AppendLine();
        AppendTable(page, results);
        foreach (var chart in results.Values.First().Charts)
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

    private static void AppendTable(StringBuilder page, OrderedDictionary<Disk, SuiteResult> results)
    {
        if (results.Values.First().Table is { } table)
        {
            page.Append(table);
            return;
        }

        var titles = results.Keys.Select(disk => disk.Title).ToList();
        page.AppendLine(CultureInfo.InvariantCulture, $"| name | {string.Join(" | ", titles)} | unit |");
        page.AppendLine(CultureInfo.InvariantCulture, $"|---|{string.Concat(titles.Select(_ => "---:|"))}---|");
        foreach (var row in results.Values.SelectMany(result => result.Measurements).DistinctBy(m => m.Name))
        {
            var values = results.Keys.Select(disk => Find(disk, row.Name)?.Value.ToString("0.###", CultureInfo.InvariantCulture));
            page.AppendLine(CultureInfo.InvariantCulture, $"| `{row.Name}` | {string.Join(" | ", values)} | {row.Unit} |");
        }

        Measurement? Find(Disk disk, string name) => results.GetValueOrDefault(disk)?.Measurements.FirstOrDefault(m => m.Name == name);
    }
}
