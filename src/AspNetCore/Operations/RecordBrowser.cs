using System.Globalization;
using System.Text.Json;
using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>
/// A record as an operator sees it. It has the form of an event, so that the operator page can hide its properties in
/// the same way.
/// </summary>
internal sealed record FoundRecord(Partitions? Partitions, StoredEvent Record, IReadOnlyList<StoredEvent> History);

/// <summary>Reads records for operators. It needs only the name of a type, because the class may belong to another service.</summary>
internal sealed class RecordBrowser(RedisDeployment deployment, IStorage storage)
{
    private const int MaxEvents = 100;
    private const int MaxBytes = 1_000_000;

    /// <summary>Returns a record, or null if it does not exist.</summary>
    public async Task<FoundRecord?> FindAsync(string name, string id, CancellationToken cancellationToken)
    {
        var layout = new PartitionLayout(name, partitions: null);
        var storedLayout = await layout.ReadAsync(deployment, store: false, cancellationToken).ConfigureAwait(false) ?? "";
        var partitions = LayoutFormat.PartitionsIn(LayoutFormat.PlacementIn(storedLayout));
        var tag = partitions?.TagOf(id) ?? HashTag.Default;
        var key = $"{name}:{tag}:{id}";
        var stored = await storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
        if (StoredRecord.Parse(key, stored.Value) is not { } record)
        {
            return null;
        }

        var historyKey = $"{name}:history:{tag}:{id}";
        var version = Memberships.Of(record).Version;
        var history = await ReadHistoryAsync(historyKey, version, cancellationToken).ConfigureAwait(false);
        return new FoundRecord(partitions, new StoredEvent(id, default, GetFields(record.Json.Span)), history);
    }

    private static Dictionary<string, string> GetFields(ReadOnlySpan<byte> json)
    {
        var value = JsonElement.Parse(json);
        if (value.ValueKind != JsonValueKind.Object)
        {
            return new() { ["value"] = value.GetRawText() };
        }

        return value.EnumerateObject().ToDictionary(property => property.Name, property => ToText(property.Value));
    }

    private static string ToText(JsonElement value)
        => value.ValueKind == JsonValueKind.String ? value.GetString()! : value.GetRawText();

    /// <summary>Returns the last events of a history, oldest first. A history can be long, and its events can be large.</summary>
    private async Task<List<StoredEvent>> ReadHistoryAsync(
        string key,
        long lastVersion,
        CancellationToken cancellationToken)
    {
        List<StoredEvent> history = [];
        var bytes = 0;
        for (var version = lastVersion; version > 0 && history.Count < MaxEvents && bytes < MaxBytes; version--)
        {
            var field = new HashField(key, version.ToString(CultureInfo.InvariantCulture));
            var stored = await storage.ReadAsync(field, cancellationToken).ConfigureAwait(false);
            if (stored.Value is not { } json)
            {
                break;
            }

            var fields = GetFields(json.Span);
            var occurredAt = DateTimeOffset.Parse(fields[StreamFields.OccurredAt], CultureInfo.InvariantCulture);
            history.Insert(0, new StoredEvent(field.Name, occurredAt, fields));
            bytes += json.Length;
        }

        return history;
    }
}
