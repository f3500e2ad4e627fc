using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>Describes one attempt to handle an event or a batch, or to run a job. Immutable and safe for concurrent use.</summary>
public abstract record AttemptContext
{
    private protected AttemptContext()
    {
    }

    internal Delivery? Work { private get; init; }

    internal Delivery Attempt => Work ?? throw Misuse.Create(
        "This context cannot write, because it belongs to a batch or was not created by the library. "
        + "In a batch handler, use batch.CommitAsync. To test a handler or a job, use UseInMemoryRedis.");

    /// <summary>
    /// Runs the final commit: a transaction that also marks the event or the job's occurrence as handled, even if it
    /// changes nothing.
    /// </summary>
    /// <remarks>
    /// If the call returns, the work is not retried, even if your code then throws. If the call throws, the attempt has
    /// failed, even if you catch the exception. The rules and exceptions of <c>IRedisStore.TransactAsync</c> apply too.
    /// </remarks>
    /// <param name="transaction">The function. If it throws, nothing is committed.</param>
    /// <param name="options">The locks, the durability and the timeout; null for the defaults.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. A cancelled call may still take effect.</param>
    /// <returns>true if this call committed; false if the work was already handled, in which case nothing changed.</returns>
    /// <exception cref="PartitionException">
    /// The function used a partition other than the declared one (by default, the event's).
    /// </exception>
    /// <exception cref="InvalidOperationException">The attempt has ended, or has already called this method.</exception>
    [OverloadResolutionPriority(1)] // Otherwise, the compiler would take 'new() { ... }' for a CancellationToken.
    public Task<bool> CommitAsync(
        Func<IRedisTransaction, Task> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        return CommitCoreAsync(transaction, options, cancellationToken);
    }

    /// <inheritdoc cref="CommitAsync(Func{IRedisTransaction, Task}, RedisTransactionOptions?, CancellationToken)"/>
    public Task<bool> CommitAsync(Func<IRedisTransaction, Task> transaction, CancellationToken cancellationToken)
        => CommitAsync(transaction, null, cancellationToken);

    /// <inheritdoc cref="CommitAsync(Func{IRedisTransaction, Task}, RedisTransactionOptions?, CancellationToken)"/>
    [OverloadResolutionPriority(1)]
    public Task<bool> CommitAsync(
        Action<IRedisTransaction> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        return CommitAsync(tx => TransactionFunction.From(transaction).Invoke(tx), options, cancellationToken);
    }

    /// <inheritdoc cref="CommitAsync(Func{IRedisTransaction, Task}, RedisTransactionOptions?, CancellationToken)"/>
    public Task<bool> CommitAsync(Action<IRedisTransaction> transaction, CancellationToken cancellationToken)
        => CommitAsync(transaction, null, cancellationToken);

    /// <summary>Runs the final commit, and returns the result of its function.</summary>
    /// <returns>Whether this call has committed and, if it has, the result of the run that was committed.</returns>
    /// <inheritdoc cref="CommitAsync(Func{IRedisTransaction, Task}, RedisTransactionOptions?, CancellationToken)"/>
    [OverloadResolutionPriority(1)]
    public async Task<FinalCommitResult<TResult>> CommitAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        TransactionFunction.Validate(transaction);
        TResult lastResult = default!;
        var hasCommitted = await CommitCoreAsync(RunAsync, options, cancellationToken).ConfigureAwait(false);
        return new FinalCommitResult<TResult>(hasCommitted, lastResult);

        // The function runs again only after Redis has refused the previous run, so only the last run can have committed.
        async Task RunAsync(IRedisTransaction tx) => lastResult = await transaction(tx).ConfigureAwait(false);
    }

    /// <inheritdoc cref="CommitAsync{TResult}(Func{IRedisTransaction, Task{TResult}}, RedisTransactionOptions?, CancellationToken)"/>
    public Task<FinalCommitResult<TResult>> CommitAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction,
        CancellationToken cancellationToken)
        => CommitAsync(transaction, null, cancellationToken);

    /// <summary>Makes the compiler refuse a function that returns a <see cref="ValueTask"/>, which it would take for an action.</summary>
    [Obsolete(TransactionFunction.NotAwaited, error: true), OverloadResolutionPriority(2)]
    public Task<bool> CommitAsync<TValue>(
        Func<IRedisTransaction, TValue> transaction,
        object? options = null,
        CancellationToken cancellationToken = default)
        where TValue : struct => throw new NotSupportedException(TransactionFunction.NotAwaited);

    /// <summary>Compares only the public properties, so that two attempts can have equal contexts.</summary>
    public virtual bool Equals(AttemptContext? other) => EqualityContract == other?.EqualityContract;

    /// <inheritdoc/>
    public override int GetHashCode() => EqualityContract.GetHashCode();

    private protected virtual Task<bool> CommitCoreAsync(
        Func<IRedisTransaction, Task> transaction,
        RedisTransactionOptions? options,
        CancellationToken cancellationToken)
        => Attempt.CommitAsync(transaction, options, cancellationToken);
}
