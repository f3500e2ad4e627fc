namespace AspireRedis.Coordination;

/// <summary>Lists a version of a projection in the <see cref="KeepingBuilds"/> of its sources. Safe for concurrent use.</summary>
/// <param name="store">The store.</param>
/// <param name="version">The name of the version.</param>
/// <param name="builds">The builds of the version.</param>
internal sealed class DeletionSubscription(RedisStore store, string version, BuildStore builds)
{
    private static readonly RedisTransactionOptions s_evenIfFull = new() { EvenIfFull = true };

    /// <summary>
    /// Registers the current build in each partition of the sources, so that they keep deleted histories for it.
    /// If this version of the projection is being deleted, removes its registration instead.
    /// </summary>
    /// <param name="sources">The record types.</param>
    /// <param name="expected">The build that the caller has last seen. A partition that lists it needs no commit.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public Task UpdateAsync(IEnumerable<PartitionLayout> sources, BuildState expected, CancellationToken cancellationToken)
    {
        var keys = sources.SelectMany(source => source.Tags.Select(tag => KeepingBuilds.KeyOf(source.Name, tag)));
        return Task.WhenAll(keys.Select(key => UpdateAsync(key, expected, cancellationToken)));
    }

    private static string? EntryOf(BuildState? build) => build is { Phase: not BuildPhase.Removing } ? build.Id : null;

    private async Task UpdateAsync(string key, BuildState expected, CancellationToken cancellationToken)
    {
        var stored = await store.Storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
        if (KeepingBuilds.Parse(stored).GetValueOrDefault(version) != EntryOf(expected))
        {
            await store.RunSystemAsync(WriteAsync, s_evenIfFull, cancellationToken).ConfigureAwait(false);
        }

        async Task WriteAsync(Transaction tx)
        {
            // The list is read first. If this call stalls until a later build is listed, its commit then has a conflict.
            var listed = KeepingBuilds.Parse(await tx.ReadStoredAsync(key).ConfigureAwait(false));
            var current = await builds.ReadAsync(cancellationToken).ConfigureAwait(false);
            listed.Remove(version);
            if (EntryOf(current) is { } id)
            {
                listed.Add(version, id);
            }

            tx.Write(key, KeepingBuilds.ToBytes(listed));
            if (listed.Count == 0)
            {
                tx.Write(KeepingBuilds.AtLastDeletionOf(key), value: null);
            }
        }
    }
}
