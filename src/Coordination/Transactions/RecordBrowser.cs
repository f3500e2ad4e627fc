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
        var partitions = PartitionLayout.Parse(layout?.Split('\t', '\n')[0] ?? "");
        var tag = partitions?.TagOf(id) ?? HashTag.Default;
        var key = $"{name}:{tag}:{id}";
        var stored = await storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
        if (StoredRecord.Parse(key, stored.Value) is not { } record)
        {
            return null;
        }
        List<StoredEvent> history = [];
        var bytes = 0;
        // Reads the newest events first, because a history can be long or large.
        for (var version = Memberships.Of(record).Version; version > 0 && history.Count < 100 && bytes < 1_000_000; version--)
        {
            var field = new HashField($"{name}:history:{tag}:{id}", $"{version}");
            if ((await storage.ReadAsync(field.Address, cancellationToken).ConfigureAwait(false)).Value is not { } json)
            {
                break;
            }
            var fields = FieldsOf(json.Span);
            var at = JsonElement.Parse(json.Span).GetProperty(StreamFields.OccurredAt).GetDateTimeOffset();
            history.Insert(0, new StoredEvent(field.Name, at, fields));
            bytes += json.Length;
        }
        return new FoundRecord(partitions, new StoredEvent(id, default, FieldsOf(record.Json.Span)), history);
    }

    private static Dictionary<string, string> FieldsOf(ReadOnlySpan<byte> json)
    {
        var value = JsonElement.Parse(json);
        return value.ValueKind != JsonValueKind.Object ? new() { ["value"] = value.GetRawText() } : value.EnumerateObject().ToDictionary(
            property => property.Name,
            property => property.Value.ValueKind == JsonValueKind.String ? property.Value.GetString()! : property.Value.GetRawText());
    }
}
