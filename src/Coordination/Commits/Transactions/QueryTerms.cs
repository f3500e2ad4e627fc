using System.Diagnostics.CodeAnalysis;

namespace AspireRedis.Coordination;

/// <summary>The records that a <see cref="RecordQuery{T}"/> selects, and how it reads them.</summary>
/// <param name="Store">The store that reads them.</param>
/// <param name="Type">The record type.</param>
/// <param name="Index">The index, as the record type declares it.</param>
/// <param name="List">The name of the list for the query's value.</param>
internal sealed record QueryTerms(RedisStore Store, RecordType Type, RecordIndex Index, string List)
{
    /// <summary>Gets the hash tags of the partitions to read.</summary>
    public IReadOnlyList<string> Tags { get; private init; } = Type.Layout.Tags;

    public SortBounds Bounds { get; init; }

    public bool IsDescending { get; init; }

    public bool SkipsUnreadable { get; init; }

    public QueryTerms InPartition(int partition) => this with { Tags = [Type.Layout.TagAt(partition)] };

    /// <summary>Returns whether an entry still has its record. That may have expired, and another one may have its id by now.</summary>
    public bool IsInList([NotNullWhen(true)] StoredRecord? stored) => Memberships.Of(stored).Contains(List);

    public bool IsWithinBounds(object record) => Bounds.IsUnbounded || (Index.OrderOf!(record) is { } key && Bounds.Contains(key));
}
