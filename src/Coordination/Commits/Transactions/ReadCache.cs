using System.Collections.Concurrent;

namespace AspireRedis.Coordination;

/// <summary>The values that one run has read, or that the runs of a <see cref="LockRound"/> share. Safe for concurrent use.</summary>
/// <remarks>A value may be outdated, or its commit may yet fail. That is safe, because each commit checks its own reads.</remarks>
internal sealed class ReadCache(IStorage storage)
{
    private readonly ConcurrentDictionary<Address, Task<StoredValue>> _values = new(concurrencyLevel: 1, capacity: 3);

    public bool Contains(Address address) => _values.ContainsKey(address);

    /// <summary>Returns the value at an address. All callers get the same value until <see cref="Set"/> replaces it.</summary>
    public Task<StoredValue> GetAsync(Address address)
        => _values.GetOrAdd(address, static (address, storage) => storage.ReadAsync(address, CancellationToken.None), storage);

    public void Set(Address address, StoredValue value) => _values[address] = Task.FromResult(value);

    /// <summary>Frees a value that no caller may use.</summary>
    public void Remove(Address address) => _values.TryRemove(address, out _);
}
