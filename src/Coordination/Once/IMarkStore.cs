namespace AspireRedis.Coordination;

/// <summary>
/// Runs final commits, and reads their marks. A mark is a key that records that an event or a request has ended.
/// Implementations are safe for concurrent use.
/// </summary>
internal interface IMarkStore
{
    /// <summary>Runs a transaction for a unit of work. It may write without <c>IsRepeatable</c>.</summary>
    Task<T> TransactAsync<T>(
        UnitOfWork? work,
        Func<IRawTransaction, Task<T>> function,
        TransactionOptions? options,
        CancellationToken cancellationToken);

    /// <summary>Returns the value of a key or a <see cref="HashField"/>, without waiting for replicas; null if it does not exist.</summary>
    Task<ReadOnlyMemory<byte>?> PeekAsync(string key, CancellationToken cancellationToken);

    /// <inheritdoc cref="PartitionLayout.EnsureAsync"/>
    ValueTask EnsureAsync(PartitionLayout layout, bool store, CancellationToken cancellationToken);
}

/// <summary>A transaction that can also use the library's own keys.</summary>
internal interface IRawTransaction : IRedisTransaction
{
    bool HasChanges { get; }

    /// <summary>Binds a final commit to the partition of its mark.</summary>
    /// <param name="key">The key of the mark.</param>
    /// <param name="remedy">The error text for an operation in another partition.</param>
    /// <exception cref="PartitionException">The transaction has already used another partition.</exception>
    void Use(string key, string? remedy = null);

    /// <summary>Lets the first run use a value instead of reading it. If Redis has another one, the function runs again.</summary>
    void Assume(string key, StoredValue value);

    /// <summary>Starts to read a key, to save a round trip later.</summary>
    void Prefetch(string key);

    /// <summary>Returns the value of a key or a <see cref="HashField"/>; null if it does not exist.</summary>
    ValueTask<ReadOnlyMemory<byte>?> ReadAsync(string key);

    /// <summary>Replaces a key or a <see cref="HashField"/>. A null value deletes a key.</summary>
    void Write(string key, byte[]? value, TimeSpan? timeToLive);

    /// <summary>Sets the time to live of a key, without changing its version.</summary>
    void Expire(string key, TimeSpan timeToLive);

    /// <summary>Forgets all changes, but not the reads, because the function's result or exception may depend on them.</summary>
    void DiscardChanges();
}

/// <summary>A field of a Redis hash. A transaction reads and writes it like a key, by its <see cref="Address"/>.</summary>
internal readonly record struct HashField(string Key, string Name)
{
    public string Address => $"\0{Key}\0{Name}";

    /// <summary>Returns the field that has an address; null for an ordinary key.</summary>
    public static HashField? Parse(string address)
    {
        if (!address.StartsWith('\0'))
        {
            return null;
        }

        var end = address.IndexOf('\0', 1);
        return new HashField(address[1..end], address[(end + 1)..]);
    }
}
