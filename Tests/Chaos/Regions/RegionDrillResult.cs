using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Chaos.Checking;

namespace AspireRedis.Chaos.Regions;

/// <summary>Describes one loss of the active region and its effects.</summary>
/// <param name="Lost">The name of the lost region.</param>
/// <param name="IsAutomatic">true if the other region's agent promoted it; false if an operator did.</param>
/// <param name="Rto">
/// The time from the loss to the first order in the other region. Null at durability level Region, because the other region then cannot
/// accept orders without a standby.
/// </param>
/// <param name="Promotion">The time from the operator's command to the first order. Null if the promotion was automatic.</param>
/// <param name="LostOrders">The number of acknowledged orders that were lost.</param>
/// <param name="Rpo">The time between the first lost order and the loss of the region. Zero if no orders were lost.</param>
/// <param name="LostBeyondLag">The number of lost orders that, according to the last reported lag, had already been replicated.</param>
/// <param name="LostInBoth">The number of lost orders whose response said that both regions had stored them.</param>
/// <param name="StaleAccepted">The number of orders that the lost region acknowledged after it had come back.</param>
/// <param name="IsBack">Whether the region became a standby again, and the failback file contains all lost orders.</param>
internal sealed record RegionLoss(
    string Lost, bool IsAutomatic, TimeSpan? Rto, TimeSpan? Promotion, int LostOrders, TimeSpan Rpo, int LostBeyondLag, int LostInBoth,
    int StaleAccepted, bool IsBack);

/// <summary>Describes one planned switch and its effects.</summary>
/// <param name="Held">The time during which no region accepted writes.</param>
/// <param name="LongestOrder">The longest time that a customer waited for an order to be accepted.</param>
/// <param name="Failed">The number of requests that received neither status 201 nor a redirect to the active region.</param>
/// <param name="Lost">The number of acknowledged orders that were lost.</param>
internal sealed record RegionSwitched(TimeSpan Held, TimeSpan LongestOrder, int Failed, int Lost);

/// <summary>The result of a region drill.</summary>
/// <param name="Losses">The losses of the active region in chronological order.</param>
/// <param name="Switches">The planned switches in chronological order.</param>
/// <param name="Acknowledged">The number of acknowledged orders.</param>
/// <param name="Violations">The broken guarantees. Does not include orders lost because of replication lag, which are expected.</param>
internal sealed partial record RegionDrillResult(
    IReadOnlyList<RegionLoss> Losses, IReadOnlyList<RegionSwitched> Switches, int Acknowledged, IReadOnlyList<Violation> Violations)
{
    public bool IsGood => Violations.Count == 0 && Losses.All(l => l is { LostBeyondLag: 0, LostInBoth: 0, StaleAccepted: 0, IsBack: true })
        && Switches.All(s => s is { Lost: 0, Failed: 0 });

    public string Summarize()
    {
        var slowestOrder = Switches.Select(s => s.LongestOrder.TotalSeconds).DefaultIfEmpty().Max();
        var longestTakeover = Losses.Max(loss => loss.Rto?.TotalSeconds) ?? 0;
        return $"{Acknowledged} orders. Switches: {Switches.Sum(s => s.Failed)} failed requests, slowest order {slowestOrder:0.0} s. "
            + $"Lost regions: takeover within {longestTakeover:0.0} s, {Losses.Sum(loss => loss.LostOrders)} orders not replicated.";
    }

    public string Json(RegionDrillOptions options)
    {
        var automatic = Losses.Where(l => l.IsAutomatic).Select(l => l.Rto?.TotalSeconds).OfType<double>().Order().ToList();
        var byCommand = Losses.Select(l => l.Promotion?.TotalSeconds).OfType<double>().Order().ToList();
        return JsonSerializer.Serialize(new DrillJson(
            Losses.Count, options.Rate, (int)options.Latency.TotalMilliseconds, options.Durability.ToString().ToLowerInvariant(),
            options.Seed, Acknowledged, Median(automatic), Max(automatic), Median(byCommand), Max(byCommand),
            Rounded(Losses.Select(l => l.Rpo.TotalSeconds).DefaultIfEmpty().Max()), Losses.Sum(l => l.LostOrders),
            Losses.Sum(l => l.LostInBoth),
            Losses.Sum(l => l.LostBeyondLag), Losses.Sum(l => l.StaleAccepted), Losses.Count == 0 ? null : Losses.All(l => l.IsBack),
            Switches.Count, Switches.Sum(s => s.Failed), Switches.Sum(s => s.Lost),
            Max([.. Switches.Select(s => s.LongestOrder.TotalSeconds).Order()]),
            Max([.. Switches.Select(s => s.Held.TotalSeconds).Order()]), [.. Violations.Select(v => $"{v.Kind}: {v.Detail}")]),
            ResultJson.Default.DrillJson);

        static double? Median(List<double> times) => times.Count == 0 ? null : Rounded(times[times.Count / 2]);

        static double? Max(List<double> times) => times.Count == 0 ? null : Rounded(times[^1]);

        static double Rounded(double seconds) => Math.Round(seconds, 3);
    }

    internal sealed record DrillJson(
        int Promotions, int Rate, int LatencyMs, string Durability, int Seed, int Acknowledged, double? RtoP50S, double? RtoMaxS,
        double? PromoteP50S, double? PromoteMaxS, double RpoMaxS, int Lost, int LostRegionLevel, int LostBeyondLag, int StaleAccepted,
        bool? FailbackOk, int Switches, int SwitchFailed, int SwitchLost, double? SwitchMaxS, double? SwitchHeldMaxS,
        IReadOnlyList<string> Violations);

    [JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, WriteIndented = true)]
    [JsonSerializable(typeof(DrillJson))]
    private sealed partial class ResultJson : JsonSerializerContext;
}
