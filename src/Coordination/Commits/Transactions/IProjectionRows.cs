namespace AspireRedis.Coordination;

/// <summary>The calls of a <see cref="RedisStore"/> that concern projections.</summary>
internal interface IProjectionRows
{
    /// <summary>Returns the result of a read that has seen only complete rows. The read may run several times.</summary>
    /// <exception cref="ProjectionNotReadyException">The rows are still being built.</exception>
    Task<T> ReadAsync<T>(RecordType rows, IReadOnlyList<string> tags, Func<Task<T>> readAsync, CancellationToken cancellationToken);

    /// <summary>Makes a transaction commit only if the rows of a partition are complete.</summary>
    /// <exception cref="ProjectionNotReadyException">The rows are still being built.</exception>
    Task RequireReadyAsync(Transaction tx, RecordType rows, string tag);

    /// <inheritdoc cref="IRedisStore.CatchUpAsync"/>
    Task CatchUpAsync(Type sourceType, string id, CancellationToken cancellationToken);
}
