using System.Text.Json;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>The stream that wakes the projections of a record type. Each version of a projection is one of its groups.</summary>
/// <remarks>
/// A commit appends one entry for each history that it extends or deletes. The published events cannot serve this purpose: they are
/// spread over many streams, they lack the record's id, and a deletion has none.
/// </remarks>
internal static class ChangeStream
{
    /// <summary>The time after which a version of a projection is deleted if no instance runs it.</summary>
    public static readonly TimeSpan UnusedVersionPeriod = TimeSpan.FromHours(1);

    private const string Suffix = ":changes";

    // A new projection reads the histories, so it needs no old entries.
    private static readonly TimeSpan s_retentionPeriod = TimeSpan.FromMinutes(10);

    private static readonly EventOptions s_options = new()
    {
        Name = "change",
        Schema = new Schema(typeof(HistoryChange), ChangeJson.Default.Options),
    };

    public static string NameOf(string record) => record + Suffix;

    public static EventStream Of(string record, Partitions? partitions, EventTypes events)
        => events.GetOrAdd(new EventStream(NameOf(record), partitions) { RetentionPeriod = s_retentionPeriod });

    public static EventType EventTypeOf(RecordType type, EventTypes events)
    {
        type.ChangeEvents ??= new EventType(
            typeof(HistoryChange), s_options, Of(type.Name, type.Options.Partitions, events), ChangeJson.Default.Options);
        return type.ChangeEvents;
    }

    /// <summary>Returns true if a group is a version of a projection whose deletion is not overdue, so it needs no instance.</summary>
    public static bool MayRest(string stream, string group, TimeSpan? silentFor)
    {
        var isProjection = stream.EndsWith(Suffix, StringComparison.Ordinal)
            && group.Contains(RecordType.VersionMark, StringComparison.Ordinal);
        return isProjection && (silentFor ?? TimeSpan.Zero) < UnusedVersionPeriod + s_retentionPeriod;
    }
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(HistoryChange))]
internal sealed partial class ChangeJson : JsonSerializerContext;
