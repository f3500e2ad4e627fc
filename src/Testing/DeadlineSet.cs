using System.Diagnostics.CodeAnalysis;

namespace AspireRedis.Testing;

/// <summary>Sorts items by their deadlines. Items with the same deadline keep the order in which they were set.</summary>
internal sealed class DeadlineSet<T>
    where T : class
{
    private static readonly Comparer<Slot> s_order
        = Comparer<Slot>.Create((left, right) => (left.Deadline, left.Number).CompareTo((right.Deadline, right.Number)));

    private readonly Dictionary<T, Slot> _byItem = [];
    private readonly SortedSet<Slot> _slots = new(s_order);
    private long _lastNumber;

    /// <summary>Gets the earliest deadline; null if the set is empty.</summary>
    public DateTimeOffset? Next => _slots.Min?.Deadline;

    /// <summary>Adds an item, or replaces its deadline. Null removes the item.</summary>
    public void Set(T item, DateTimeOffset? deadline)
    {
        Remove(item);
        if (deadline is null)
        {
            return;
        }

        _lastNumber++;
        var slot = new Slot(item, deadline.Value, _lastNumber);
        _byItem.Add(item, slot);
        _slots.Add(slot);
    }

    public void Remove(T item)
    {
        if (_byItem.Remove(item, out var slot))
        {
            _slots.Remove(slot);
        }
    }

    /// <summary>Removes the first item if its deadline has passed.</summary>
    public bool TryTakeDue(DateTimeOffset now, [NotNullWhen(true)] out T? item)
    {
        item = null;
        if (_slots.Min is not { } first || first.Deadline > now)
        {
            return false;
        }

        item = first.Item;
        Remove(item);
        return true;
    }

    private sealed record Slot(T Item, DateTimeOffset Deadline, long Number);
}
