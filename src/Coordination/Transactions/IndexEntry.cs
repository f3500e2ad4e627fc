using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>The position of a record in an index.</summary>
internal sealed record IndexEntry(double Score, string Id)
{
    /// <summary>Gets the order of Redis: by score, and then by the bytes of the id.</summary>
    public static Comparer<IndexEntry> Order { get; } = Comparer<IndexEntry>.Create((a, b) => a.Score != b.Score
        ? a.Score.CompareTo(b.Score) : Encoding.UTF8.GetBytes(a.Id).AsSpan().SequenceCompareTo(Encoding.UTF8.GetBytes(b.Id)));

    /// <exception cref="ArgumentException">The text does not come from <see cref="ToCursor"/>.</exception>
    public static IndexEntry FromCursor(string cursor)
        => Base64Url.IsValid(cursor) && Encoding.UTF8.GetString(Base64Url.DecodeFromChars(cursor)).Split(' ', 2) is [var text, var id]
            && double.TryParse(text, CultureInfo.InvariantCulture, out var score) && double.IsFinite(score)
            ? new IndexEntry(score, id) : throw new ArgumentException("The cursor must be Next of another page.", nameof(cursor));

    public string ToCursor()
        => Base64Url.EncodeToString(Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{Score:R} {Id}")));
}
