using System.Runtime.CompilerServices;

namespace AspireRedis.Coordination;

/// <summary>The current request of an endpoint with <c>RequireIdempotencyKey</c>. This is a scoped service.</summary>
/// <remarks>See docs/requests.md. Safe for concurrent use.</remarks>
public interface IIdempotentRequest
{
    /// <summary>
    /// Gets an id that is the same for all requests with one <c>Idempotency-Key</c>, and new for a request without one.
    /// It is a version 7 UUID without dashes. Use it as the id of the record that the request creates, or as the
    /// idempotency key for another system.
    /// </summary>
    /// <remarks>
    /// The id belongs to the key's partition. With <see cref="IdempotencyOptions.IsOneTransaction"/>, each attempt has
    /// a new id until one commits. Otherwise, reading the id keeps the key in use, even if the request is invalid or
    /// throws.
    /// </remarks>
    string Id { get; }

    /// <summary>
    /// Makes the request's final commit, which applies a transaction and stores its response, all or nothing.
    /// </summary>
    /// <remarks>
    /// The client gets this response, whatever the endpoint returns or throws afterwards. If another request with this
    /// key has already ended, nothing changes, and the client gets that request's response.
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
    /// The endpoint lacks <c>RequireIdempotencyKey</c>, has already made its final commit, or has begun to send a
    /// response. Or the response is a stream of events, is larger than 1 MB, or cannot be sent. Nothing was committed.
    /// </exception>
    /// <exception cref="PartitionException">
    /// The function used two partitions, or another one in each run. With
    /// <see cref="IdempotencyOptions.IsOneTransaction"/>, it used another one than that of the key. Nothing was
    /// committed.
    /// </exception>
    Task<CommitResult<TResult>> CommitAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default);

    /// <summary>Makes a named write, which takes effect once for all requests with this key.</summary>
    /// <param name="name">The name, which must be the same in each attempt, such as <c>reserve/SKU</c>.</param>
    /// <param name="transaction">The function, as for <see cref="IRedisStore"/>.</param>
    /// <param name="options">The locks, the durability and the timeout; null for the defaults.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. The write may still take effect.
    /// </param>
    /// <returns>
    /// true if this call applied the write; false if an earlier call did, or if the request has already ended.
    /// </returns>
    /// <exception cref="InvalidOperationException">
    /// The endpoint lacks <c>RequireIdempotencyKey</c>, has already made its final commit, or has begun to send a
    /// response. Or it has set <see cref="IdempotencyOptions.IsOneTransaction"/>.
    /// </exception>
    /// <inheritdoc cref="CommitAsync" path="/exception[2]"/>
    Task<bool> OnceAsync(
        string name,
        Func<IRedisTransaction, Task> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default);

    /// <inheritdoc cref="OnceAsync(string, Func{IRedisTransaction, Task}, TransactionOptions?, CancellationToken)"/>
    Task<bool> OnceAsync(
        string name,
        Action<IRedisTransaction> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
        => OnceAsync(name, TransactionFunction.From(transaction), options, cancellationToken);

    /// <summary>
    /// Makes the compiler refuse a function that returns a <see cref="ValueTask"/>, which it would take for an action.
    /// </summary>
    [Obsolete(TransactionFunction.NotAwaited, error: true), OverloadResolutionPriority(2)]
    Task<bool> OnceAsync<TValue>(
        string name,
        Func<IRedisTransaction, TValue> transaction,
        object? options = null,
        CancellationToken cancellationToken = default)
        where TValue : struct => throw new NotSupportedException(TransactionFunction.NotAwaited);

    /// <summary>
    /// Erases the stored response of any request, for example together with personal data. A repetition of that request
    /// then gets status 410. Every endpoint can call this method, unless it has set
    /// <see cref="IdempotencyOptions.IsOneTransaction"/>.
    /// </summary>
    /// <param name="requestId">The value that <see cref="Id"/> had during that request.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task ForgetAsync(string requestId, CancellationToken cancellationToken = default);
}
