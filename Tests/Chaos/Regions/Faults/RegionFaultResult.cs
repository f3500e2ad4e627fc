using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Chaos.Checking;

namespace AspireRedis.Chaos.Regions.Faults;

/// <summary>Describes one fault in a region drill and its effects.</summary>
/// <param name="Kind">The kind of the fault.</param>
/// <param name="What">The target, or the step that the killed process had just completed.</param>
/// <param name="ActiveBefore">The active region before the fault.</param>
/// <param name="ActiveAfter">The active region after the fault.</param>
/// <param name="Silence">The longest time without an acknowledged order in either region.</param>
/// <param name="Lost">The number of acknowledged orders that were lost.</param>
/// <param name="LostBeyondLag">The number of lost orders that, according to the reported lag, had already been replicated.</param>
/// <param name="StaleAccepted">The number of orders that a region accepted after the other region had replaced it.</param>
internal sealed record RegionFaultRecord(
    RegionFaultKind Kind, string What, string ActiveBefore, string ActiveAfter, TimeSpan Silence, int Lost, int LostBeyondLag,
    int StaleAccepted);

/// <summary>The result of a region drill with faults.</summary>
/// <param name="Faults">The faults in chronological order.</param>
/// <param name="Acknowledged">The number of acknowledged orders.</param>
/// <param name="Increments">The number of acknowledged increments of the counters.</param>
/// <param name="Violations">The broken guarantees. Does not include orders lost because of replication lag, which are expected.</param>
internal sealed partial record RegionFaultResult(
    IReadOnlyList<RegionFaultRecord> Faults, int Acknowledged, int Increments, IReadOnlyList<Violation> Violations)
{
    public bool IsGood => Violations.Count == 0;

    public string Json(RegionDrillOptions options)
        => JsonSerializer.Serialize(new ResultJson(
            [.. Faults.Select(f => new FaultJson($"{f.Kind}", f.What, f.ActiveBefore, f.ActiveAfter, Math.Round(f.Silence.TotalSeconds, 3),
                f.Lost, f.LostBeyondLag, f.StaleAccepted))],
            options.Rate, (int)options.Latency.TotalMilliseconds, options.Durability.ToString().ToLowerInvariant(), options.Seed,
            Acknowledged, Increments, [.. Violations.Select(v => $"{v.Kind}: {v.Detail}")]), Context.Default.ResultJson);

    internal sealed record ResultJson(
        IReadOnlyList<FaultJson> Faults, int Rate, int LatencyMs, string Durability, int Seed, int Acknowledged, int Increments,
        IReadOnlyList<string> Violations);

    internal sealed record FaultJson(
        string Kind, string What, string ActiveBefore, string ActiveAfter, double SilenceS, int Lost, int LostBeyondLag, int StaleAccepted);

    [JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, WriteIndented = true)]
    [JsonSerializable(typeof(ResultJson))]
    private sealed partial class Context : JsonSerializerContext;
}
