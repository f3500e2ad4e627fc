using System.Collections.Concurrent;

namespace AspireRedis.Coordination;

/// <summary>The values that one run has read, or that the runs of a <see cref="LockRound"/> share. Safe for concurrent use.</summary>
/// <remarks>A value may be outdated, or its commit may yet fail. That is safe, because each commit checks its own reads.</remarks>
internal sealed class ReadCache(IStorage storage)
{
    private readonly ConcurrentDictionary<string, Task<StoredValue>> _values = new(concurrencyLevel: 1, capacity: 3);

    public bool Contains(string key) => _values.ContainsKey(key);

    /// <summary>Returns the value of a key. All callers get the same value until <see cref="Set"/> replaces it.</summary>
    public Task<StoredValue> GetAsync(string key)
        => _values.GetOrAdd(key, static (key, storage) => storage.ReadAsync(key, CancellationToken.None), storage);

    public void Set(string key, StoredValue value) => _values[key] = Task.FromResult(value);

    /// <summary>Frees a value that no caller may use.</summary>
    public void Remove(string key) => _values.TryRemove(key, out _);
}
