namespace AspireRedis.Coordination;

/// <summary>Rebuilds and deletes projections; see docs/guides/projections.md.</summary>
/// <remarks><see cref="IRecordMigrations"/> shows their builds and their failures. Safe for concurrent use.</remarks>
public interface IProjections
{
    /// <summary>Discards the rows of a projection that this instance declares, and starts to build them again from all histories.</summary>
    /// <remarks>
    /// The call returns when the build has started. Until it has finished, reads of the rows wait up to 5 s, and then throw a
    /// <see cref="ProjectionNotReadyException"/>. The events of deleted records no longer count afterwards.
    /// </remarks>
    /// <typeparam name="TRow">The type of the rows.</typeparam>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="InvalidOperationException">This instance does not declare the type as a projection.</exception>
    /// <exception cref="TransactionRejectedException">Redis is full. Nothing was deleted.</exception>
    /// <exception cref="CoordinationException">Redis is unavailable. You can repeat the call.</exception>
    Task RebuildAsync<TRow>(CancellationToken cancellationToken = default)
        where TRow : class;

    /// <summary>Deletes the rows and the consumer groups of all versions of a projection that is no longer declared.</summary>
    /// <param name="name">The name of its record type without a version, such as <c>ticket-row</c>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the projection existed; otherwise, false.</returns>
    /// <exception cref="ArgumentException">The name is empty, or has a version.</exception>
    /// <exception cref="InvalidOperationException">A running instance still declares the projection.</exception>
    /// <exception cref="CoordinationException">Redis is unavailable. Repeat the call to finish the deletion.</exception>
    Task<bool> DeleteAsync(string name, CancellationToken cancellationToken = default);
}
