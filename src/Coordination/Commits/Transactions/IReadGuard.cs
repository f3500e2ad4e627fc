namespace AspireRedis.Coordination;

/// <summary>The <see cref="RecordPolicy"/> of records that are built in the background, and must not be read meanwhile.</summary>
internal interface IReadGuard
{
    /// <summary>Returns the result of a read that has seen only complete records. The read may run several times.</summary>
    /// <exception cref="ProjectionNotReadyException">The records are still being built.</exception>
    Task<T> ReadAsync<T>(
        RedisStore store, RecordType type, IReadOnlyList<string> tags, Func<Task<T>> readAsync, CancellationToken cancellationToken);

    /// <summary>Makes a transaction commit only if the records of a partition are complete.</summary>
    /// <exception cref="ProjectionNotReadyException">The records are still being built.</exception>
    Task RequireReadyAsync(Transaction tx, RecordType type, string tag);
}
