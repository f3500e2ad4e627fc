using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>The data about indexes and history that is stored with a record, such as <c>by-status/open @1798000000000 #4</c>.</summary>
/// <param name="Lists">
/// The lists that contain the record. Readers ignore an index entry if its list is missing here.
/// </param>
/// <param name="ExpiresAt">The Unix time in milliseconds at which a record with lists expires, by the writer's clock.</param>
/// <param name="Version">The number of events in the history.</param>
internal sealed record Memberships(string[] Lists, long? ExpiresAt, long Version)
{
    public static Memberships Of(StoredRecord? record)
    {
        var words = (record?.Memberships ?? "").Split(' ', StringSplitOptions.RemoveEmptyEntries);
        var lists = Array.FindAll(words, word => word[0] is not ('@' or '#'));
        return new Memberships(lists, NumberAfter('@', words), NumberAfter('#', words) ?? 0);
    }

    /// <summary>
    /// Returns the record's lists and id, so that <see cref="IndexSweeper"/> can remove its index entries after it
    /// expires; null if it never expires or is in no list.
    /// </summary>
    public string? SweepNoteOf(string id)
        => ExpiresAt is null || Lists.Length == 0 ? null : $"{string.Join(' ', Lists)}\n{id}";

    /// <summary>Returns the parts of a <see cref="SweepNoteOf">note</see>.</summary>
    public static (string[] Lists, string Id) ParseSweepNote(string note)
    {
        var parts = note.Split('\n', 2);
        return (parts[0].Split(' '), parts[1]);
    }

    public override string ToString()
    {
        var expiry = ExpiresAt is null ? "" : $" @{ExpiresAt}";
        var version = Version == 0 ? "" : $" #{Version}";
        return (string.Join(' ', Lists) + expiry + version).TrimStart();
    }

    private static long? NumberAfter(char sign, string[] words)
    {
        foreach (var word in words)
        {
            if (word[0] == sign)
            {
                return long.Parse(word.AsSpan(1), CultureInfo.InvariantCulture);
            }
        }

        return null;
    }
}
