using System.Collections;
using System.Collections.Immutable;

namespace AspireRedis.Testing;

/// <summary>A sorted set that finds a position, and the item at a position, in logarithmic time.</summary>
internal sealed class RankedSet<T>(IComparer<T>? order = null) : IReadOnlyList<T>
{
    // Unlike a SortedSet, this tree knows the size of each branch.
    private readonly ImmutableSortedSet<T>.Builder _items = ImmutableSortedSet.CreateBuilder(order);

    public int Count => _items.Count;

    public T this[int index] => _items[index];

    public void Add(T item) => _items.Add(item);

    public void Remove(T item) => _items.Remove(item);

    /// <summary>Returns the number of items that precede a value.</summary>
    public int CountBefore(T value)
    {
        var index = _items.IndexOf(value);
        return index < 0 ? ~index : index;
    }

    /// <summary>Returns the number of items that precede or equal a value.</summary>
    public int CountUpTo(T value)
    {
        var index = _items.IndexOf(value);
        return index < 0 ? ~index : index + 1;
    }

    /// <summary>Returns the items that follow a value, in ascending order.</summary>
    public IEnumerable<T> After(T value)
    {
        for (var index = CountUpTo(value); index < Count; index++)
        {
            yield return _items[index];
        }
    }

    public IEnumerator<T> GetEnumerator() => _items.GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();
}
