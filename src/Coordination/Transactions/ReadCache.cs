namespace AspireRedis.Coordination;

/// <summary>The values that one run has read, or that the runs of a <see cref="LockRound"/> share. Safe for concurrent use.</summary>
/// <remarks>A value may be outdated, or its commit may yet fail. That is safe, because each commit checks its own reads.</remarks>
internal sealed class ReadCache(IStorage storage)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Task<StoredValue>> _values = new(StringComparer.Ordinal);

    public bool Contains(string key)
    {
        lock (_lock)
        {
            return _values.ContainsKey(key);
        }
    }

    /// <summary>Returns the value of a key. Asks the storage only once.</summary>
    public Task<StoredValue> GetAsync(string key)
    {
        lock (_lock)
        {
            if (!_values.TryGetValue(key, out var value))
            {
                value = storage.ReadAsync(key, CancellationToken.None);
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
