using System.Text.Json;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>A record as an operator sees it. Each property is a field, so that the page can hide it like that of an event.</summary>
internal sealed record FoundRecord(Partitions? Partitions, StoredEvent Record, IReadOnlyList<StoredEvent> History);

/// <summary>Reads records for operators. It needs only the name of a type, because the class may belong to another service.</summary>
internal sealed class RecordBrowser(RedisDeployment deployment, IStorage storage)
{
    /// <summary>Returns a record, or null if it does not exist.</summary>
    public async Task<FoundRecord?> FindAsync(string name, string id, CancellationToken cancellationToken)
    {
        RedisKey layoutKey = $"{name}:partitions";
        var layout = (string?)await deployment.RunAsync(
            layoutKey, database => database.StringGetAsync(layoutKey, CommandFlags.DemandMaster), repeatable: true, cancellationToken)
            .ConfigureAwait(false);
        var partitions = PartitionLayout.Parse(layout ?? "");
        var key = $"{name}:{partitions?.TagOf(id) ?? HashTag.Default}:{id}";
        if ((await storage.ReadAsync(key, cancellationToken).ConfigureAwait(false)).Value is not { } json)
        {
            return null;
        }
        return new FoundRecord(partitions, new StoredEvent(id, default, FieldsOf(json.Span)), []);
    }

    private static Dictionary<string, string> FieldsOf(ReadOnlySpan<byte> json)
    {
        var value = JsonElement.Parse(json);
        return value.ValueKind != JsonValueKind.Object ? new() { ["value"] = value.GetRawText() } : value.EnumerateObject().ToDictionary(
            property => property.Name,
            property => property.Value.ValueKind == JsonValueKind.String ? property.Value.GetString()! : property.Value.GetRawText());
    }
}
