using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>The position of a record in an index.</summary>
internal sealed record IndexEntry(double Score, string Id)
{
    /// <summary>Gets a comparer that sorts as Redis does: by score, and then by the bytes of the id.</summary>
    public static Comparer<IndexEntry> Order { get; } = Comparer<IndexEntry>.Create(Compare);

    /// <exception cref="ArgumentException">The text does not come from <see cref="ToCursor"/>.</exception>
    public static IndexEntry FromCursor(string cursor)
    {
        var bytes = Base64Url.IsValid(cursor) ? Base64Url.DecodeFromChars(cursor) : [];
        var parts = Encoding.UTF8.GetString(bytes).Split(' ', 2);
        var isNumber = double.TryParse(parts[0], CultureInfo.InvariantCulture, out var score);
        if (parts.Length != 2 || !isNumber || !double.IsFinite(score))
        {
            throw new ArgumentException("The cursor must be Next of another page.", nameof(cursor));
        }

        return new IndexEntry(score, parts[1]);
    }

    public string ToCursor()
    {
        var text = string.Create(CultureInfo.InvariantCulture, $"{Score:R} {Id}");
        return Base64Url.EncodeToString(Encoding.UTF8.GetBytes(text));
    }

    private static int Compare(IndexEntry first, IndexEntry second)
    {
        if (first.Score != second.Score)
        {
            return first.Score.CompareTo(second.Score);
        }

        var firstId = Encoding.UTF8.GetBytes(first.Id);
        var secondId = Encoding.UTF8.GetBytes(second.Id);
        return firstId.AsSpan().SequenceCompareTo(secondId);
    }
}
