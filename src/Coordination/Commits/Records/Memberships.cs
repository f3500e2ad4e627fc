using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>The data about indexes and history that is stored with a record, such as <c>by-status/open @1798000000000 #4</c>.</summary>
internal readonly record struct Memberships(string Text)
{
    /// <summary>Gets the lists that contain the record. Readers ignore an index entry if its list is missing here.</summary>
    public string[] Lists => ListsText.ToString().Split(' ', StringSplitOptions.RemoveEmptyEntries);

    public bool HasLists => !ListsText.IsEmpty;

    /// <summary>Gets the Unix time in milliseconds at which a record with lists expires, by the writer's clock.</summary>
    public long? ExpiresAt => NumberAfter('@');

    /// <summary>Gets the number of events in the history.</summary>
    public long Version => NumberAfter('#') ?? 0;

    // The names of lists are escaped, so they contain neither sign.
    private ReadOnlySpan<char> ListsText
    {
        get
        {
            var end = Text.AsSpan().IndexOfAny('@', '#');
            return end < 0 ? Text : Text.AsSpan(0, end).TrimEnd();
        }
    }

    public static Memberships Of(StoredRecord? record) => new(record?.Memberships ?? "");

    public static Memberships Create(string[] lists, long? expiresAt, long version)
    {
        var expiry = expiresAt is null ? "" : $" @{expiresAt}";
        var events = version == 0 ? "" : $" #{version}";
        return new((string.Join(' ', lists) + expiry + events).TrimStart());
    }

    /// <summary>Returns the parts of a <see cref="SweepNoteOf">note</see>.</summary>
    public static (string[] Lists, string Id) ParseSweepNote(string note)
    {
        var parts = note.Split('\n', 2);
        return (parts[0].Split(' '), parts[1]);
    }

    public bool Contains(string list)
    {
        var lists = ListsText;
        foreach (var range in lists.Split(' '))
        {
            if (lists[range].SequenceEqual(list))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>
    /// Returns the record's lists and id, so that <see cref="IndexSweeper"/> can remove its index entries after it
    /// expires; null if it never expires or is in no list.
    /// </summary>
    public string? SweepNoteOf(string id) => ExpiresAt is null || !HasLists ? null : $"{ListsText}\n{id}";

    private long? NumberAfter(char sign)
    {
        var start = Text.IndexOf(sign, StringComparison.Ordinal);
        if (start < 0)
        {
            return null;
        }

        var rest = Text.AsSpan(start + 1);
        var end = rest.IndexOf(' ');
        return long.Parse(end < 0 ? rest : rest[..end], CultureInfo.InvariantCulture);
    }
}
