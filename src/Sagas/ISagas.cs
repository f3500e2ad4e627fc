namespace AspireRedis.Coordination;

/// <summary>Reads and repairs sagas. See docs/guides/sagas.md. Safe for concurrent use.</summary>
/// <remarks>To start, signal or cancel a saga, use a transaction; see <see cref="SagaExtensions"/>.</remarks>
public interface ISagas
{
    /// <summary>Returns a saga; null if it or its state does not exist. The call waits for no replica.</summary>
    /// <typeparam name="T">The state of the saga.</typeparam>
    /// <param name="id">The id of the saga.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task<SagaInfo<T>?> GetAsync<T>(RecordId id, CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>
    /// Yields a snapshot of a saga now and when it changes, until it ends. If it does not exist, waits for its start.
    /// </summary>
    /// <remarks>The method reads the saga at least twice a second, so it can miss short steps. It resumes after an outage.</remarks>
    /// <inheritdoc cref="GetAsync"/>
    IAsyncEnumerable<SagaInfo<T>> WatchAsync<T>(RecordId id, CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>Returns up to 50 sagas with the given status. Those with the latest due time or change come first.</summary>
    /// <typeparam name="T">The state of the saga.</typeparam>
    /// <param name="status">The status.</param>
    /// <param name="stepName">
    /// The name of a step; null for any step. With a name, the list omits sagas whose attempt is queued or has just begun.
    /// </param>
    /// <param name="cursor"><see cref="Page{T}.Next"/> of the previous page; null for the first page.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task<Page<SagaInfo>> ListAsync<T>(
        SagaStatus status,
        string? stepName = null,
        string? cursor = null,
        CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>Requests the next attempt of a step or an undo now. A stuck saga gets all its attempts again.</summary>
    /// <remarks>This does not shorten a wait, or a delay that a step has requested.</remarks>
    /// <param name="saga">A snapshot of the saga. If the saga has since left that step or undo, nothing happens.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task RetryAsync(SagaInfo saga, CancellationToken cancellationToken = default);

    /// <summary>Requests that a saga continues without its current step, undo or <c>OnEnd</c>. A running attempt ends first.</summary>
    /// <remarks>The next declared step follows, even in a loop. A skipped pivot counts as successful.</remarks>
    /// <inheritdoc cref="RetryAsync" path="/param"/>
    Task SkipAsync(SagaInfo saga, CancellationToken cancellationToken = default);

    /// <summary>Requests that a saga ends, even if it cannot be cancelled. A running attempt ends first.</summary>
    /// <remarks>
    /// All work that is not final is undone. An abort treats a pivot with an unknown outcome as failed, so first check that its
    /// work was not done. If an undo or <c>OnEnd</c> keeps failing, call <see cref="SkipAsync"/> instead.
    /// </remarks>
    /// <param name="saga">
    /// A snapshot of the saga. Nothing happens if work has since become final, or a later attempt of a pivot has an unknown outcome.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task AbortAsync(SagaInfo saga, CancellationToken cancellationToken = default);

    /// <summary>Requests a repair of all sagas that <see cref="ListAsync"/> returns, and returns their number.</summary>
    /// <typeparam name="T">The state of the saga.</typeparam>
    /// <param name="repair">The repair.</param>
    /// <param name="status">The status of the sagas.</param>
    /// <param name="stepName">The name of their step, which no instance needs to have; null for any step.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException">The status is that of an ended saga.</exception>
    Task<int> RepairAllAsync<T>(
        SagaRepair repair,
        SagaStatus status,
        string? stepName = null,
        CancellationToken cancellationToken = default)
        where T : class;
}
