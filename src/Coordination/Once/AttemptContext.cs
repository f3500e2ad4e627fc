using System.Runtime.CompilerServices;

namespace AspireRedis.Coordination;

/// <summary>Describes one attempt to handle an event or to run a job. Immutable and safe for concurrent use.</summary>
public abstract record AttemptContext
{
    private protected AttemptContext()
    {
    }

    internal UnitOfWork? Work { private get; init; }

    internal UnitOfWork Attempt => Work ?? throw new InvalidOperationException(
        "This context cannot write, because it belongs to a batch or was not created by the library. "
        + "In a batch handler, use batch.CommitAsync. To test a handler or a job, use UseInMemoryRedis.");

    /// <summary>Runs a named write: a transaction that takes effect once for this event, or for this occurrence of a job.</summary>
    /// <remarks>
    /// The function may run in every attempt, but only one run is committed, even if it changes nothing. If the call throws, you may
    /// call it again. The rules and exceptions of <c>IRedisStore.TransactAsync</c> apply too. See docs/once.md.
    /// </remarks>
    /// <param name="name">The name, with 1 to 256 characters. It alone identifies the write, also in a later version of your code.</param>
    /// <param name="transaction">The function. If it throws, nothing is committed, and the name remains unused.</param>
    /// <param name="options">The locks, the durability and the timeout; null for the defaults.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. A cancelled call may still take effect.</param>
    /// <returns>true if this call applied the write; false if an earlier call did, or if the work has already finished.</returns>
    /// <exception cref="ArgumentException">The name is empty or too long, or the options declare the write repeatable.</exception>
    /// <exception cref="PartitionException">The function used different partitions in different runs.</exception>
    /// <exception cref="InvalidOperationException">The attempt has ended, has used this name, or has begun its final commit.</exception>
    [OverloadResolutionPriority(1)] // Otherwise, the compiler would take 'new() { ... }' for a CancellationToken.
    public Task<bool> OnceAsync(
        string name,
        Func<IRedisTransaction, Task> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        return Attempt.OnceAsync(name, transaction, options, cancellationToken);
    }

    /// <inheritdoc cref="OnceAsync(string, Func{IRedisTransaction, Task}, TransactionOptions?, CancellationToken)"/>
    public Task<bool> OnceAsync(
        string name,
        Func<IRedisTransaction, Task> transaction,
        CancellationToken cancellationToken)
        => OnceAsync(name, transaction, null, cancellationToken);

    /// <inheritdoc cref="OnceAsync(string, Func{IRedisTransaction, Task}, TransactionOptions?, CancellationToken)"/>
    [OverloadResolutionPriority(1)]
    public Task<bool> OnceAsync(
        string name,
        Action<IRedisTransaction> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        return OnceAsync(name, TransactionFunction.From(transaction), options, cancellationToken);
    }

    /// <inheritdoc cref="OnceAsync(string, Func{IRedisTransaction, Task}, TransactionOptions?, CancellationToken)"/>
    public Task<bool> OnceAsync(string name, Action<IRedisTransaction> transaction, CancellationToken cancellationToken)
        => OnceAsync(name, transaction, null, cancellationToken);

    /// <summary>
    /// Makes the compiler refuse a function that returns a <see cref="ValueTask"/>, which it would treat as an action.
    /// </summary>
    [Obsolete(TransactionFunction.NotAwaited, error: true), OverloadResolutionPriority(2)]
    public Task<bool> OnceAsync<TValue>(
        string name,
        Func<IRedisTransaction, TValue> transaction,
        object? options = null,
        CancellationToken cancellationToken = default)
        where TValue : struct => throw new NotSupportedException(TransactionFunction.NotAwaited);

    /// <summary>Compares only the public properties, so that two attempts can have equal contexts.</summary>
    public virtual bool Equals(AttemptContext? other) => EqualityContract == other?.EqualityContract;

    /// <inheritdoc/>
    public override int GetHashCode() => EqualityContract.GetHashCode();
}
