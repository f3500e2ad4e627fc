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
    Task<T?> GetAsync<T>(string id, CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>Returns the durability of transactions that specify none; see <see cref="RedisCoordinationOptions.Durability"/>.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="RedisUnavailableException">No primary was available in time.</exception>
    ValueTask<Durability> GetDefaultDurabilityAsync(CancellationToken cancellationToken = default);

    /// <summary>
    /// Returns a page of the records in an index. They are sorted by the index's sort key, and
    /// then by id.
    /// </summary>
    /// <remarks>
    /// A page is not a snapshot. It ends early when its records have reached 16 MB, so only <see cref="Page{T}.Next"/> shows whether
    /// more records follow.
    /// </remarks>
    /// <param name="index">The name of the index; see <see cref="RecordBuilder{T}.Index"/>.</param>
    /// <param name="value">The value that the records must have; null for an <see cref="RecordBuilder{T}.OrderedIndex"/>.</param>
    /// <param name="cursor"><see cref="Page{T}.Next"/> of the previous page; null for the first page.</param>
    /// <param name="count">The maximum number of records, from 1 to 1,000.</param>
    /// <param name="descending">true to reverse the order.</param>
    /// <param name="partition">The number of one partition to read; null to read all, which needs all shards.</param>
    /// <param name="skipUnreadable">true to leave out unreadable records, and return their ids in <see cref="Page{T}.UnreadableIds"/>.</param>
    /// <param name="from">The lowest sort key to include; null for no lower bound. Times are compared to the millisecond.</param>
    /// <param name="before">The lowest sort key to leave out; null for no upper bound. Pass the same bounds for each page.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The ids and the records.</returns>
    /// <exception cref="ArgumentException">
    /// The index is not declared, a bound is of another kind than the stored sort keys, or another argument is invalid.
    /// </exception>
    /// <exception cref="InvalidDataException">A record of the page is unreadable, and <paramref name="skipUnreadable"/> is false.</exception>
    /// <exception cref="InvalidOperationException">The index is not built yet, or the caller is the function of a transaction.</exception>
    /// <exception cref="RedisUnavailableException">No primary was available in time.</exception>
    Task<Page<KeyValuePair<string, T>>> ListAsync<T>(
        string index,
        object? value = null,
        string? cursor = null,
        int count = 100,
        bool descending = false,
        int? partition = null,
        bool skipUnreadable = false,
        object? from = null,
        object? before = null,
        CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>Returns a page of the records in an index, without bounds. An unreadable record throws.</summary>
    /// <inheritdoc cref="ListAsync{T}(string, object?, string?, int, bool, int?, bool, object?, object?, CancellationToken)"/>
    Task<Page<KeyValuePair<string, T>>> ListAsync<T>(
        string index,
        object? value,
        string? cursor,
        int count,
        bool descending,
        int? partition,
        CancellationToken cancellationToken)
        where T : class
        => ListAsync<T>(index, value, cursor, count, descending, partition, skipUnreadable: false, cancellationToken: cancellationToken);

    /// <summary>Counts the records in an index without reading them. Expired records do not count, but unreadable ones do.</summary>
    /// <remarks>The cost does not depend on the result. Each partition is counted at its own moment.</remarks>
    /// <typeparam name="T">The record type. In a hierarchy, this must be the base type.</typeparam>
    /// <param name="index">The name of the index; see <see cref="RecordBuilder{T}.Index"/>.</param>
    /// <param name="value">The value that the records must have; null for an <see cref="RecordBuilder{T}.OrderedIndex"/>.</param>
    /// <param name="from">The lowest sort key to include; null for no lower bound. Times are compared to the millisecond.</param>
    /// <param name="before">The lowest sort key to leave out; null for no upper bound.</param>
    /// <param name="partition">The number of one partition to count; null to count all, which needs all shards.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException">
    /// The index is not declared, a bound is of another kind than the stored sort keys, or another argument is invalid.
    /// </exception>
    /// <exception cref="InvalidOperationException">The index is not built yet, or the caller is the function of a transaction.</exception>
    /// <exception cref="RedisUnavailableException">No primary was available in time.</exception>
    Task<long> CountAsync<T>(
        string index,
        object? value = null,
        object? from = null,
        object? before = null,
        int? partition = null,
        CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>
    /// Finds a record by its value in a unique index, in a transaction of its own. Returns the id and the record; null
    /// if there is none.
    /// </summary>
    /// <inheritdoc cref="IRedisTransaction.FindAsync"/>
    Task<KeyValuePair<string, T>?> FindAsync<T>(
        string index,
        object value,
        string? partitionKey = null,
        CancellationToken cancellationToken = default)
        where T : class
        => TransactAsync(tx => tx.FindAsync<T>(index, value, partitionKey), null, cancellationToken);

    /// <summary>Returns the events of a record, oldest first; none if the record does not exist.</summary>
    /// <remarks>An event whose type has no fold in this code is returned as an <see cref="UnknownEvent"/>.</remarks>
    /// <param name="id">The id of the record.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="InvalidOperationException">The type has no history, or the caller is the function of a transaction.</exception>
    /// <exception cref="InvalidDataException">An event cannot be read, or the record was deleted during the enumeration.</exception>
    /// <exception cref="RedisUnavailableException">No primary was available in time.</exception>
    IAsyncEnumerable<HistoryEntry> ReadHistoryAsync<T>(string id, CancellationToken cancellationToken = default)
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
    Task CatchUpAsync<T>(string id, CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>Returns a record as it was at a given version; null if it never had this version.</summary>
    /// <param name="id">The id of the record.</param>
    /// <param name="version">The number of events.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <inheritdoc cref="ReadHistoryAsync" path="/exception"/>
    Task<T?> GetAtVersionAsync<T>(string id, long version, CancellationToken cancellationToken = default)
        where T : class;
}
