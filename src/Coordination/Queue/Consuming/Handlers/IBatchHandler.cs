using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>Handles several events of one type with one final commit. Each call gets the handler from its own service scope.</summary>
/// <typeparam name="T">The event type.</typeparam>
/// <remarks>
/// If a batch fails, the handler gets each of its events again, in a batch of one. Only these calls count as deliveries, and they follow
/// the rules of <see cref="IEventHandler{T}"/>. See docs/guides/streams.md.
/// </remarks>
public interface IBatchHandler<T>
    where T : class
{
    /// <summary>Handles a batch. All its events are acknowledged if the task succeeds, or if the final commit has succeeded.</summary>
    /// <param name="batch">The events.</param>
    /// <param name="cancellationToken">
    /// A token that is cancelled when the drain timeout or the handler timeout expires, or another instance takes over the event.
    /// </param>
    Task HandleAsync(EventBatch<T> batch, CancellationToken cancellationToken);
}

/// <summary>One event of an <see cref="EventBatch{T}"/>. Immutable.</summary>
/// <typeparam name="T">The event type.</typeparam>
/// <param name="Message">The event.</param>
/// <param name="Context">
/// The id, the headers and the delivery count. Its methods for writing throw; commit through the batch instead.
/// </param>
public sealed record BatchedEvent<T>(T Message, EventContext Context);

/// <summary>The events for one call of an <see cref="IBatchHandler{T}"/>. Safe for concurrent use.</summary>
/// <typeparam name="T">The event type.</typeparam>
public sealed class EventBatch<T>
    where T : class
{
    private readonly BatchDelivery _batch;

    internal EventBatch(BatchDelivery batch)
    {
        _batch = batch;
        Events = [.. batch.Deliveries.Select(EventOf)];

        static BatchedEvent<T> EventOf(Delivery delivery)
        {
            return new(
                (T)delivery.Event!, delivery.Context with { Work = null });
        }
    }

    /// <summary>Gets one or more events of one partition. Events with the same ordering key are in the order of their stream.</summary>
    /// <remarks>All event ids are different, and none had a final commit when the batch began.</remarks>
    public IReadOnlyList<BatchedEvent<T>> Events { get; }

    /// <summary>Runs the final commit: a transaction in the events' partition that also marks all events as handled.</summary>
    /// <remarks>The rules and exceptions of <c>IRedisStore.TransactAsync</c> apply too.</remarks>
    /// <param name="transaction">The function. If it throws, nothing is committed.</param>
    /// <param name="options">The locks, the durability and the timeout; null for the defaults.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. A cancelled call may still take effect.</param>
    /// <returns>
    /// true if this call has committed; false if one of the events was handled in the meantime. In that case, nothing has changed, and the
    /// other events are delivered again.
    /// </returns>
    /// <exception cref="PartitionException">The function has used another partition than that of the events.</exception>
    /// <exception cref="InvalidOperationException">The handler has ended, or has already made its final commit.</exception>
    [OverloadResolutionPriority(1)] // Otherwise, the compiler would take 'new() { ... }' for a CancellationToken.
    public Task<bool> CommitAsync(
        Func<IRedisTransaction, Task> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return _batch.CommitAsync(transaction, options, cancellationToken);
    }

    /// <inheritdoc cref="CommitAsync(Func{IRedisTransaction, Task}, TransactionOptions?, CancellationToken)"/>
    public Task<bool> CommitAsync(Func<IRedisTransaction, Task> transaction, CancellationToken cancellationToken)
        => CommitAsync(transaction, null, cancellationToken);

    /// <inheritdoc cref="CommitAsync(Func{IRedisTransaction, Task}, TransactionOptions?, CancellationToken)"/>
    [OverloadResolutionPriority(1)]
    public Task<bool> CommitAsync(
        Action<IRedisTransaction> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        return CommitAsync(TransactionFunction.From(transaction), options, cancellationToken);
    }

    /// <inheritdoc cref="CommitAsync(Func{IRedisTransaction, Task}, TransactionOptions?, CancellationToken)"/>
    public Task<bool> CommitAsync(Action<IRedisTransaction> transaction, CancellationToken cancellationToken)
        => CommitAsync(transaction, null, cancellationToken);

    /// <summary>Makes the compiler refuse a function that returns a <see cref="ValueTask"/>, which it would take for an action.</summary>
    [Obsolete(TransactionFunction.NotAwaited, error: true), OverloadResolutionPriority(2)]
    public Task<bool> CommitAsync<TValue>(
        Func<IRedisTransaction, TValue> transaction,
        object? options = null,
        CancellationToken cancellationToken = default)
        where TValue : struct => throw new NotSupportedException(TransactionFunction.NotAwaited);
}
