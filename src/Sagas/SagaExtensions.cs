namespace AspireRedis.Coordination;

/// <summary>Starts, signals and cancels sagas in a transaction. See docs/guides/sagas.md.</summary>
/// <remarks>The type argument is the state of the saga. The service must have called <c>AddSaga</c> for it.</remarks>
public static class SagaExtensions
{
    /// <summary>Starts a saga when the transaction commits. If the id is in use, no saga starts.</summary>
    /// <remarks>
    /// A transaction that also changes a record then fails with an <see cref="InvalidOperationException"/>, unless it is repeatable.
    /// A step's own state does not count as such a record. If the state is already stored as a record, the saga replaces its value,
    /// removes its expiry, and never deletes it.
    /// </remarks>
    /// <param name="tx">The transaction.</param>
    /// <param name="id">The id of the saga, and of the record with its state.</param>
    /// <param name="state">The first state.</param>
    public static void Start<T>(this IRedisTransaction tx, RecordId id, T state)
        where T : class
    {
        var (transaction, writer) = Open<T>(tx);
        writer.Start(transaction, id.Text, state);
    }

    /// <summary>Does the same as <see cref="Start"/>, but returns false for any existing saga with this id.</summary>
    /// <inheritdoc cref="Start" path="/param"/>
    public static Task<bool> TryStartAsync<T>(this IRedisTransaction tx, RecordId id, T state)
        where T : class
    {
        var (transaction, writer) = Open<T>(tx);
        return writer.TryStartAsync(transaction, id.Text, state);
    }

    /// <summary>Returns a saga; null if it has not started, or was deleted. The commit checks that it has not changed.</summary>
    /// <param name="tx">The transaction.</param>
    /// <param name="id">The id of the saga.</param>
    public static Task<SagaInfo<T>?> GetSagaAsync<T>(this IRedisTransaction tx, RecordId id)
        where T : class
        => tx.GetSagaAsync<T>(id.Text);

    /// <inheritdoc cref="GetSagaAsync{T}(IRedisTransaction, RecordId)"/>
    // This overload lets 'ids.Select(tx.GetSagaAsync<T>)' compile.
    public static async Task<SagaInfo<T>?> GetSagaAsync<T>(this IRedisTransaction tx, string id)
        where T : class
    {
        var (transaction, writer) = Open<T>(tx);
        var saga = await writer.GetAsync(transaction, id).ConfigureAwait(false);
        var state = await tx.GetAsync<T>(id).ConfigureAwait(false);
        return saga is null || state is null ? null : new SagaInfo<T>(saga, state);
    }

    /// <summary>Sends a signal to a saga, which keeps it until a <c>WaitFor</c> step consumes it.</summary>
    /// <param name="tx">The transaction.</param>
    /// <param name="id">The id of the saga.</param>
    /// <param name="signal">The signal.</param>
    /// <param name="signalId">
    /// Signals with the same type and id count once within 7 days. If this is null, each committed call is a new signal.
    /// A signal with an id that no wait consumes becomes a dead letter if the saga is undone, or if its wait has timed out.
    /// </param>
    /// <exception cref="ArgumentException">
    /// The saga has no wait for this type of signal. Or the transaction is repeatable, and gives no id.
    /// </exception>
    public static void Signal<T>(this IRedisTransaction tx, RecordId id, object signal, string? signalId = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(signal);
        var (transaction, writer) = Open<T>(tx);
        writer.Signal(transaction, id.Text, signal, signalId);
    }

    /// <summary>Ends a saga, and undoes its current round. A running attempt ends first.</summary>
    /// <remarks>After a pivot, the round finishes instead. <see cref="SagaInfo.Cancellation"/> has the result.</remarks>
    /// <param name="tx">The transaction.</param>
    /// <param name="id">The id of the saga.</param>
    /// <param name="reason">The value for <see cref="SagaInfo.UndoReason"/>.</param>
    public static void Cancel<T>(this IRedisTransaction tx, RecordId id, string reason)
        where T : class
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(reason);
        var (transaction, writer) = Open<T>(tx);
        writer.Cancel(transaction, id.Text, reason);
    }

    /// <summary>Starts a saga through an event. An outbox needs this, because it cannot read from Redis.</summary>
    internal static void SendStart<T>(this IRedisTransaction tx, string id, T state)
        where T : class
    {
        var (transaction, writer) = Open<T>(tx);
        writer.SendStart(transaction, id, state);
    }

    private static (Transaction, SagaWriter) Open<T>(IRedisTransaction tx)
    {
        var transaction = tx as Transaction
            ?? throw new ArgumentException("A saga needs a real transaction. In tests, call UseInMemoryRedis.", nameof(tx));
        return (transaction, SagaWriter.Of<T>(transaction.Store));
    }
}
