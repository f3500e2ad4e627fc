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

    /// <summary>Returns the time after which an unused version of a projection is overdue for deletion; zero for any other group.</summary>
    /// <remarks>The names are a stored format. They are the only mark that a host without the declarations can read.</remarks>
    public static TimeSpan RestPeriodOf(string stream, string group)
    {
        var hasVersion = group.Split(RecordType.VersionMark) is [_, var version] && int.TryParse(version, out _);
        var isProjection = hasVersion && stream.EndsWith(Suffix, StringComparison.Ordinal);
        return isProjection ? UnusedVersionPeriod + s_retentionPeriod : TimeSpan.Zero;
    }
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web, DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(DeletedHistory))]
[JsonSerializable(typeof(Dictionary<string, string>))]
[JsonSerializable(typeof(HistoryChange))]
internal sealed partial class ChangeJson : JsonSerializerContext;
