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
