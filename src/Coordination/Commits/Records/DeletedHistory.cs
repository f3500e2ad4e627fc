using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>Describes a history that stays after its record was deleted, so that shared rows can still count its events.</summary>
/// <remarks>
/// The deletion stores this in a field of the history, and moves the history to a key with a random name. At its own key, it would
/// pass its events and its expiry on to the next history of the id.
/// </remarks>
/// <param name="Id">The id of the record.</param>
/// <param name="Length">The number of events.</param>
/// <param name="Builds">The ids of the builds that were <see cref="KeepingBuilds">listed</see>. Any later build lacks the history.</param>
/// <param name="Previous">The name of the id's previous deleted history; null if there is none.</param>
internal sealed record DeletedHistory(string Id, long Length, string[] Builds, string? Previous = null)
{
    /// <summary>The number of the field. No event has it.</summary>
    public const long Field = 0;

    public static readonly TimeSpan RetentionPeriod = TimeSpan.FromHours(1);

    public static string KeyOf(RecordType type, HistoryChange record, string name) => $"{type.Name}:history:{record.TagIn(type)}#{name}";

    public static DeletedHistory Parse(ReadOnlyMemory<byte> json)
        => JsonSerializer.Deserialize(json.Span, ChangeJson.Default.DeletedHistory)!;

    public byte[] ToBytes() => JsonSerializer.SerializeToUtf8Bytes(this, ChangeJson.Default.DeletedHistory);
}

/// <summary>
/// The builds for which one partition keeps its deleted histories: the current build of each version of a projection with shared rows.
/// Without any, a deletion removes a history at once.
/// </summary>
internal static class KeepingBuilds
{
    /// <summary>Returns a key beside the <see cref="ChangeStream"/>, because both writers and projections have access there.</summary>
    public static string KeyOf(string record, string tag) => $"{ChangeStream.NameOf(record)}:{tag}:builds";

    /// <summary>Returns the key with a copy of the list from the last deletion. The rows of these builds count deleted histories.</summary>
    public static string AtLastDeletionOf(string key) => $"{key}:at-deletion";

    /// <summary>Returns the id of each build, by the name of its version.</summary>
    public static Dictionary<string, string> Parse(StoredValue stored)
        => stored.Value is { } json ? JsonSerializer.Deserialize(json.Span, ChangeJson.Default.DictionaryStringString)! : [];

    /// <summary>Returns null if there are no builds.</summary>
    public static byte[]? ToBytes(Dictionary<string, string> builds)
        => builds.Count == 0 ? null : JsonSerializer.SerializeToUtf8Bytes(builds, ChangeJson.Default.DictionaryStringString);
}
