namespace AspireRedis.Coordination;

/// <summary>The values that one run has read, or that the runs of a <see cref="LockRound"/> share. Safe for concurrent use.</summary>
/// <remarks>A value may be outdated, or its commit may yet fail. That is safe, because each commit checks its own reads.</remarks>
/// <param name="readAsync">Returns the value of a key that is not in the cache yet.</param>
internal sealed class ReadCache(Func<string, Task<StoredValue>> readAsync)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Task<StoredValue>> _values = new(StringComparer.Ordinal);

    /// <summary>Returns the value of a key; null if the cache does not have it.</summary>
    public Task<StoredValue>? Find(string key)
    {
        lock (_lock)
        {
            return _values.GetValueOrDefault(key);
        }
    }

    /// <summary>Returns the value of a key. Reads each key only once.</summary>
    public Task<StoredValue> GetAsync(string key)
    {
        lock (_lock)
        {
            if (!_values.TryGetValue(key, out var value))
            {
                value = readAsync(key);
                _values[key] = value;
            }

            return value;
        }
    }

    public void Set(string key, StoredValue value)
    {
        lock (_lock)
        {
            _values[key] = Task.FromResult(value);
        }
    }
}
