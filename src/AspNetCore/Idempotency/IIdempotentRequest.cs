using System.Data;

namespace AspireRedis.Coordination;

/// <summary>The current request of an endpoint with <c>RequireIdempotencyKey</c>. This is a scoped service.</summary>
/// <remarks>See docs/guides/requests.md. Safe for concurrent use.</remarks>
public interface IIdempotentRequest
{
    /// <summary>
    /// Gets an id of 32 hexadecimal digits that clients cannot guess. Use it as the id of the record that the request
    /// creates, or as the idempotency key for another system.
    /// </summary>
    /// <remarks>
    /// Requests with the same caller, key and content have the same id, even after the key's retention period. A request
    /// without a key gets a random id. Reading the id keeps the key in use, even if the request is invalid or throws.
    /// </remarks>
    string Id { get; }

    /// <summary>
    /// Makes the request's final commit, which applies a transaction and stores its response, all or nothing.
    /// </summary>
    /// <remarks>
    /// The client gets this response, whatever the endpoint returns or throws afterwards. If another request with this
    /// key has already ended, nothing changes, and the client gets that request's response. If the call throws, the
    /// endpoint may still answer with status 400 or above, but cannot report success.
    /// </remarks>
    /// <param name="transaction">
    /// The function, as for <see cref="IRedisStore"/>. It returns the response: anything that an endpoint or an action
    /// can return.
    /// </param>
    /// <param name="options">The locks, the durability and the timeout; null for the defaults.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. The commit may still take effect.
    /// </param>
    /// <returns>The result that the endpoint should return.</returns>
    /// <exception cref="InvalidOperationException">
    /// The endpoint lacks <c>RequireIdempotencyKey</c>, names a database as its store, or has already made its final commit.
    /// Or the response is a stream of events, is larger than 1 MB, or cannot be sent. Nothing was committed.
    /// </exception>
    /// <exception cref="PartitionException">
    /// The function used a partition other than the key's; see <see cref="IdempotencyOptions.Partitions"/>.
    /// </exception>
    Task<CommitResult<TResult>> CommitAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default);

    /// <summary>
    /// Makes the request's final commit as one SQL transaction. It runs the function, calls <c>SaveChanges</c>, and stores the
    /// response in the inbox, all or nothing. See docs/guides/sql.md.
    /// </summary>
    /// <remarks>
    /// The client gets this response, and so does each repeated request. But after the status 408, 429, 500 or above, a function
    /// that has saved nothing through EF Core is rolled back, and a repeated request runs again. The function runs again after
    /// a conflict, without tracked entities. After eight conflicts, the client gets status 503. The isolation level is
    /// <see cref="IsolationLevel.RepeatableRead"/> on PostgreSQL, and otherwise <see cref="IsolationLevel.Serializable"/>.
    /// </remarks>
    /// <param name="database">The <c>DbContext</c> of EF Core. It must have an inbox, no tracked entities and no transaction.</param>
    /// <param name="transaction">
    /// The function that makes the changes, and returns the response. If it throws, nothing is committed.
    /// </param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. The commit may still take effect.
    /// </param>
    /// <returns>The result that the endpoint should return.</returns>
    /// <exception cref="InvalidOperationException">
    /// The endpoint does not name this context in <c>RequireIdempotencyKey</c>, or has already made its final commit. Or the
    /// database has no inbox, tracks entities, or has a transaction. Or the function has returned status 400 or above, and left
    /// changes unsaved. Or the response cannot be stored. Nothing was committed.
    /// </exception>
    Task<CommitResult<TResult>> CommitAsync<TResult>(
        IAsyncDisposable database,
        Func<Task<TResult>> transaction,
        CancellationToken cancellationToken = default);

    /// <summary>Makes the request's final commit in SQL, at the given isolation level.</summary>
    /// <inheritdoc cref="CommitAsync{TResult}(IAsyncDisposable, Func{Task{TResult}}, CancellationToken)"/>
    Task<CommitResult<TResult>> CommitAsync<TResult>(
        IAsyncDisposable database,
        Func<Task<TResult>> transaction,
        IsolationLevel isolationLevel,
        CancellationToken cancellationToken = default);
}
