using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>
/// An event of the same size as the shop's <c>OrderPlaced</c>. <see cref="At"/> is the time of the append on the monotonic clock.
/// </summary>
[RedisName("benchmark-event")]
internal sealed record BenchmarkEvent(string OrderId, string UserId, decimal TotalCost, long At)
{
    public const string AtField = "at";

    public static BenchmarkEvent Now(long number) => new($"order-{number}", "88", 49.90m, System.Diagnostics.Stopwatch.GetTimestamp());
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower)]
[JsonSerializable(typeof(BenchmarkEvent))]
internal sealed partial class BenchmarkEventJson : JsonSerializerContext;
