using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace AspireRedis.Coordination;

/// <summary>Stores typed records in Redis, and changes them in transactions together with events and timers.</summary>
/// <remarks>See docs/guides/transactions.md and docs/guides/records.md. Safe for concurrent use.</remarks>
public interface IRedisStore
{
    /// <summary>Runs a function, and commits either all of its changes or none.</summary>
    /// <remarks>
    /// <para>
    /// Transactions are serializable, also those that only read. If another caller has changed a record in the meantime, the function runs
    /// again. <b>It must therefore have no side effects</b>, such as HTTP requests or changes to captured variables. Keep it short, because
    /// other callers wait for its records. If the function throws, nothing is committed, and the caller gets the exception.
    /// </para>
    /// <para>
    /// In an event handler, a job or an idempotent request, a transaction that changes anything must set
    /// <see cref="RedisTransactionOptions.IsRepeatable"/>. For changes that must happen once, use the context instead; see docs/explanation/once.md.
    /// </para>
    /// </remarks>
    /// <param name="transaction">The function. It must not use its argument after it has returned, or start another transaction.</param>
    /// <param name="options">The locks, the durability and the timeout; null for the defaults.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. If the function has already returned, its changes may still be committed.
    /// </param>
    /// <returns>The result of the run that was committed.</returns>
    /// <exception cref="InvalidOperationException">
    /// The changes should have been declared repeatable, a changed object was not stored, or a record that expires was set without a time.
    /// Nothing was committed.
    /// </exception>
    /// <exception cref="InvalidDataException">This code is too old to change a record. Nothing was committed.</exception>
    /// <exception cref="PartitionException">The function used two partitions. Nothing was committed.</exception>
    /// <exception cref="CoordinationException">
    /// Redis is unavailable or rejected the commit, the time ran out, or a lease was lost. <see cref="CoordinationException.Outcome"/> shows
    /// whether the transaction was committed.
    /// </exception>
    [OverloadResolutionPriority(1)] // Otherwise, the compiler would take 'new() { ... }' for a CancellationToken.
    Task<TResult> TransactAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default);

    /// <inheritdoc cref="TransactAsync{TResult}(Func{IRedisTransaction, Task{TResult}}, RedisTransactionOptions?, CancellationToken)"/>
    Task<TResult> TransactAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction,
        CancellationToken cancellationToken)
        => TransactAsync(transaction, null, cancellationToken);

    /// <inheritdoc cref="TransactAsync{TResult}(Func{IRedisTransaction, Task{TResult}}, RedisTransactionOptions?, CancellationToken)"/>
    [OverloadResolutionPriority(1)]
    Task TransactAsync(
        Func<IRedisTransaction, Task> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default);

    /// <inheritdoc cref="TransactAsync{TResult}(Func{IRedisTransaction, Task{TResult}}, RedisTransactionOptions?, CancellationToken)"/>
    Task TransactAsync(Func<IRedisTransaction, Task> transaction, CancellationToken cancellationToken)
        => TransactAsync(transaction, null, cancellationToken);

    /// <summary>Commits changes that do not depend on any record.</summary>
    /// <inheritdoc cref="TransactAsync{TResult}(Func{IRedisTransaction, Task{TResult}}, RedisTransactionOptions?, CancellationToken)"/>
    Task WriteAsync(
        Action<IRedisTransaction> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default);

    /// <summary>
    /// Does the same as <c>TransactAsync</c>. Without this overload, an async lambda would compile to a method that nobody awaits.
    /// </summary>
    /// <inheritdoc cref="TransactAsync{TResult}(Func{IRedisTransaction, Task{TResult}}, RedisTransactionOptions?, CancellationToken)"/>
    Task WriteAsync(
        Func<IRedisTransaction, Task> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default)
        => TransactAsync(transaction, options, cancellationToken);

    /// <summary>
    /// Makes the compiler refuse a function that returns a <see cref="ValueTask"/>, which it would treat as an action.
    /// </summary>
    [Obsolete(TransactionFunction.NotAwaited, error: true), OverloadResolutionPriority(2)]
    Task WriteAsync<TValue>(
        Func<IRedisTransaction, TValue> transaction,
        object? options = null,
        CancellationToken cancellationToken = default)
        where TValue : struct => throw new NotSupportedException(TransactionFunction.NotAwaited);

    /// <summary>Returns the current value of a record; null if it does not exist.</summary>
    /// <remarks>
    /// This method waits for no lock and no replica, so a failover can still lose the value. Base decisions on a transaction instead.
    /// </remarks>
    /// <param name="id">The id of the record.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException">The id is empty, too long or not valid Unicode.</exception>
    /// <exception cref="InvalidOperationException">The caller is the function of a transaction.</exception>
    /// <exception cref="InvalidDataException">The stored value is not a <typeparamref name="T"/>.</exception>
    /// <exception cref="RedisUnavailableException">No primary was available in time.</exception>
    Task<T?> GetAsync<T>(RecordId id, CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>Returns many records with few round trips, in the order of their ids. A record that does not exist is null.</summary>
    /// <remarks>
    /// The records may be in different partitions. As with <see cref="GetAsync"/>, each is read at its own moment. To pass typed ids,
    /// write <c>[.. ids]</c>.
    /// </remarks>
    /// <param name="ids">The ids, which may repeat.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <inheritdoc cref="GetAsync" path="/exception"/>
    Task<IReadOnlyList<T?>> GetManyAsync<T>(IEnumerable<RecordId> ids, CancellationToken cancellationToken = default)
        where T : class
        => GetManyAsync<T>(ids.Select(id => id.Text), cancellationToken);

    /// <inheritdoc cref="GetManyAsync{T}(IEnumerable{RecordId}, CancellationToken)"/>
    [OverloadResolutionPriority(1)] // Otherwise, '[]' would match both overloads.
    Task<IReadOnlyList<T?>> GetManyAsync<T>(IEnumerable<string> ids, CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>Returns the durability of transactions that specify none; see <see cref="RedisCoordinationOptions.Durability"/>.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="RedisUnavailableException">No primary was available in time.</exception>
    ValueTask<Durability> GetDefaultDurabilityAsync(CancellationToken cancellationToken = default);

    /// <summary>Returns a query for the records that have a given value in an index. It reads nothing yet.</summary>
    /// <param name="index">The index; see <see cref="RecordBuilder{T}.Index"/>.</param>
    /// <param name="value">The value that the records must have.</param>
    /// <exception cref="ArgumentException">The record type does not declare the index, or the value is null.</exception>
    RecordQuery<T> Query<T, TValue>(RecordIndex<T, TValue> index, [DisallowNull] TValue value)
        where T : class;

    /// <inheritdoc cref="Query{T, TValue}(RecordIndex{T, TValue}, TValue)"/>
    RecordQuery<T, TKey> Query<T, TValue, TKey>(RecordIndex<T, TValue, TKey> index, [DisallowNull] TValue value)
        where T : class
        where TKey : struct, IComparable;

    /// <summary>Returns a query for all records in an index. It reads nothing yet.</summary>
    /// <param name="index">The index; see <see cref="RecordBuilder{T}.Index"/>.</param>
    /// <exception cref="ArgumentException">The record type does not declare the index.</exception>
    RecordQuery<T> Query<T>(OrderedIndex<T> index)
        where T : class;

    /// <inheritdoc cref="Query{T}(OrderedIndex{T})"/>
    RecordQuery<T, TKey> Query<T, TKey>(OrderedIndex<T, TKey> index)
        where T : class
        where TKey : struct, IComparable;

    /// <summary>
    /// Finds a record by its value in a unique index, in a transaction of its own. Returns the id and the record; null
    /// if there is none.
    /// </summary>
    /// <inheritdoc cref="IRedisTransaction.FindAsync{T, TValue}(UniqueIndex{T, TValue}, TValue)"/>
    Task<KeyValuePair<string, T>?> FindAsync<T, TValue>(
        UniqueIndex<T, TValue> index,
        [DisallowNull] TValue value,
        CancellationToken cancellationToken = default)
        where T : class
        => TransactAsync(tx => tx.FindAsync(index, value), null, cancellationToken);

    /// <summary>
    /// Finds a record of one partition key by its unique value, in a transaction of its own. Returns the id and the record; null
    /// if there is none.
    /// </summary>
    /// <inheritdoc cref="IRedisTransaction.FindAsync{T, TValue}(UniquePerPartitionKeyIndex{T, TValue}, TValue, RecordId)"/>
    Task<KeyValuePair<string, T>?> FindAsync<T, TValue>(
        UniquePerPartitionKeyIndex<T, TValue> index,
        [DisallowNull] TValue value,
        RecordId partitionKey,
        CancellationToken cancellationToken = default)
        where T : class
        => TransactAsync(tx => tx.FindAsync(index, value, partitionKey), null, cancellationToken);

    /// <summary>Returns the events of a record, oldest first; none if the record does not exist.</summary>
    /// <remarks>An event whose type has no fold in this code is returned as an <see cref="UnknownEvent"/>.</remarks>
    /// <param name="id">The id of the record.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="InvalidOperationException">The type has no history, or the caller is the function of a transaction.</exception>
    /// <exception cref="InvalidDataException">An event cannot be read, or the record was deleted during the enumeration.</exception>
    /// <exception cref="RedisUnavailableException">No primary was available in time.</exception>
    IAsyncEnumerable<HistoryEntry> ReadHistoryAsync<T>(RecordId id, CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>Applies the events that a record has now to all its projections in this service, so that a later read sees them.</summary>
    /// <typeparam name="T">The record type with the history.</typeparam>
    /// <param name="id">The id of the record.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="InvalidOperationException">
    /// This service has no projection of the type, or the caller is the function of a transaction.
    /// </exception>
    /// <exception cref="InvalidDataException">A projection cannot read or apply an event.</exception>
    /// <exception cref="CoordinationException">Redis is unavailable. The rows then catch up later.</exception>
    Task CatchUpAsync<T>(RecordId id, CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>Returns a record as it was at a given version; null if it never had this version.</summary>
    /// <param name="id">The id of the record.</param>
    /// <param name="version">The number of events.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <inheritdoc cref="ReadHistoryAsync" path="/exception"/>
    Task<T?> GetAtVersionAsync<T>(RecordId id, long version, CancellationToken cancellationToken = default)
        where T : class;
}
