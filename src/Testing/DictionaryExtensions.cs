namespace AspireRedis.Testing;

/// <summary>Maintains dictionaries whose values are collections.</summary>
internal static class DictionaryExtensions
{
    public static TValue GetOrAdd<TKey, TValue>(this Dictionary<TKey, TValue> dictionary, TKey key, Func<TValue> create)
        where TKey : notnull
    {
        if (!dictionary.TryGetValue(key, out var value))
        {
            value = create();
            dictionary.Add(key, value);
        }

        return value;
    }

    /// <summary>Removes an item from the collection of a key, and removes the key with its last item.</summary>
    public static void RemoveFrom<TKey, TItems, TItem>(this Dictionary<TKey, TItems> dictionary, TKey key, TItem item)
        where TKey : notnull
        where TItems : ICollection<TItem>
    {
        if (!dictionary.TryGetValue(key, out var items))
        {
            return;
        }

        items.Remove(item);
        if (items.Count == 0)
        {
            dictionary.Remove(key);
        }
    }
}
