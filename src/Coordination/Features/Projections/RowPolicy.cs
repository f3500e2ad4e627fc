namespace AspireRedis.Coordination;

/// <summary>The policy for the rows of a projection. Only events change them, and they are rebuilt instead of migrated.</summary>
internal sealed class RowPolicy : RecordPolicy, IReadGuard
{
    public static RowPolicy Instance { get; } = new();

    public override bool HasCatalog => false;

    public override string ReadOnlyReason => "is a projection, so only events change its rows";

    // Each version has its own keys, so that two can run side by side.
    public override string NameInKeys(Type type, string name, int version)
        => $"{base.NameInKeys(type, name, version)}{RecordType.VersionMark}{version}";

    public Task<T> ReadAsync<T>(
        RedisStore store, RecordType type, IReadOnlyList<string> tags, Func<Task<T>> readAsync, CancellationToken cancellationToken)
        => store.Extension<ProjectionService>().ReaderOf(type).ReadAsync(tags, readAsync, cancellationToken);

    public Task RequireReadyAsync(Transaction tx, RecordType type, string tag)
        => tx.Store.Extension<ProjectionService>().ReaderOf(type).RequireReadyAsync(tx, tag);
}
