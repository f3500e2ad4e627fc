using System.Globalization;
using System.Text.Json;

namespace AspireRedis.Chaos.Soak;

/// <summary>The result of a soak test.</summary>
/// <param name="Options">The options of the test.</param>
/// <param name="Chaos">The result of the chaos run, including any violations.</param>
/// <param name="Measurements">All measured values.</param>
/// <param name="Trends">The trends after the warm-up.</param>
/// <param name="Keys">The key counts from the end of the run.</param>
internal sealed record SoakResult(
    SoakOptions Options, ChaosResult Chaos, IReadOnlyList<Measurement> Measurements, IReadOnlyList<Trend> Trends, KeyCensus Keys)
{
    private static readonly JsonSerializerOptions s_json = new() { WriteIndented = true };

    /// <summary>Gets descriptions of all problems.</summary>
    public IReadOnlyList<string> Findings =>
    [
        .. Chaos.Violations.Select(v => $"{v.Kind}: {v.Detail}"),
        .. Trends.Where(t => !t.IsFlat).Select(t => string.Create(CultureInfo.InvariantCulture,
            $"{t.Quantity} of {t.Of} grows from {t.First:0.##} to {t.Last:0.##}, by {t.PerHour:0.##} per hour. The limit is {t.Allowed:0.##} per hour")),
        .. Keys.Unexplained.Select(k => $"unexpected key {k}"),
        .. Keys.Passing is { } passing ? [$"short-lived keys that still existed at the end of the run: {passing}"] : Array.Empty<string>(),
    ];

    private double OrdersPerSecond => Chaos.Acknowledgements.Count / (Chaos.End - Chaos.Begin).TotalSeconds;

    public void Write(TextWriter output)
    {
        output.WriteLine();
        output.WriteLine($"{"",-16}{"source",-30}{"first",10}{"last",10}{"per hour",10}{"limit",10}");
        foreach (var trend in Trends)
        {
            output.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"{trend.Quantity,-16}{trend.Of,-30}{trend.First,10:0.##}{trend.Last,10:0.##}{trend.PerHour,10:0.##}{trend.Allowed,10:0.##}{(trend.IsFlat ? "" : "  GROWS")}"));
        }
        output.WriteLine();
        foreach (var (kind, count) in Keys.Counts.OrderByDescending(c => c.Value))
        {
            output.WriteLine($"{count,10} x {kind}");
        }
        var heaps = Trends.Where(trend => trend.Quantity == Quantity.LiveHeap).Select(heap => $"{heap.Of} {heap.First:0.0} to {heap.Last:0.0}");
        output.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"\n{Chaos.Acknowledgements.Count} orders, {OrdersPerSecond:0.0} per second, with {Chaos.Faults.Count} faults. Live heap in MiB: {string.Join(", ", heaps)}."));
        foreach (var finding in Findings)
        {
            output.WriteLine($"PROBLEM  {finding}");
        }
    }

    public async Task WriteJsonAsync(string path)
    {
        var document = new
        {
            minutes = Options.Minutes,
            seed = Options.Seed,
            warmUpMinutes = Options.WarmUp.TotalMinutes,
            faults = Chaos.Faults.Count,
            acknowledgedOrders = Chaos.Acknowledgements.Count,
            ordersPerSecond = Math.Round(OrdersPerSecond, 1),
            answers = Chaos.Answers,
            trends = Trends.Select(t => new
            {
                quantity = t.Quantity.ToString(),
                of = t.Of,
                first = Math.Round(t.First, 2),
                last = Math.Round(t.Last, 2),
                perHour = Math.Round(t.PerHour, 2),
                allowed = Math.Round(t.Allowed, 2),
            }),
            keys = Keys.Counts,
            unexplainedKeys = Keys.UnexplainedCount,
            findings = Findings,
            measurements = Measurements.GroupBy(m => $"{m.Quantity} of {m.Of}").ToDictionary(
                g => g.Key,
                g => g.Select(m => new[] { Math.Round((m.At - Chaos.Begin).TotalSeconds), Math.Round(m.Value, 2) })),
        };
        await using var file = File.Create(path);
        await JsonSerializer.SerializeAsync(file, document, s_json);
    }
}
