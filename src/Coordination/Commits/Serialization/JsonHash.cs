using System.Text.Json.Nodes;

namespace AspireRedis.Coordination;

/// <summary>Hashes the items of two JSON arrays. It ignores each order, and the properties that only one array has.</summary>
internal sealed class JsonHash(IEnumerable<JsonNode?> first, IEnumerable<JsonNode?> second)
{
    private readonly HashSet<string> _commonNames = [.. first.SelectMany(NamesIn).Intersect(second.SelectMany(NamesIn))];

    public int Of(JsonNode? node) => node switch
    {
        null => 0,
        JsonObject properties => Sum(properties.Where(property => _commonNames.Contains(property.Key)).Select(Of)),
        JsonArray items => Sum(items.Select(Of)),
        _ when JsonTime.InstantOf(node) is { } instant => instant.GetHashCode(),
        _ => node.ToJsonString().GetHashCode(StringComparison.Ordinal),
    };

    private static int Sum(IEnumerable<int> hashes) => hashes.Aggregate(0, (sum, hash) => unchecked(sum + hash));

    private static IEnumerable<string> NamesIn(JsonNode? node) => node switch
    {
        JsonObject properties => properties.SelectMany(property => NamesIn(property.Value).Append(property.Key)),
        JsonArray items => items.SelectMany(NamesIn),
        _ => [],
    };

    private int Of(KeyValuePair<string, JsonNode?> property) => HashCode.Combine(property.Key, Of(property.Value));
}
