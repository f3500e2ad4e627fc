namespace AspireRedis.Coordination;

/// <summary>Stores the <see cref="BuildState"/> of one version in each of its partitions. Safe for concurrent use.</summary>
/// <remarks>
/// The first partition decides which build is current. It gets a new id before the others, and a new phase after them. No step relies
/// on locks or timing, so instances may overlap, stall or crash.
/// </remarks>
internal sealed class BuildStore(RedisStore store, RecordType rows)
{
    private static readonly RedisTransactionOptions s_evenIfFull = new() { EvenIfFull = true };
    private static readonly TimeSpan s_probeTtl = TimeSpan.FromMinutes(1);

    private readonly ProjectionKeys _keys = new(rows);

    private string FirstTag => rows.Layout.Tags[0];

    private IEnumerable<string> OtherTags => rows.Layout.Tags.Skip(1);

    /// <summary>Returns the current build; null if there is none.</summary>
    public Task<BuildState?> ReadAsync(CancellationToken cancellationToken) => ReadAsync(FirstTag, cancellationToken);

    public async Task<BuildState?> ReadAsync(string tag, CancellationToken cancellationToken)
    {
        var stored = await store.Storage.ReadAsync(_keys.StateOf(tag), cancellationToken).ConfigureAwait(false);
        return ProjectionJson.Parse<BuildState>(stored);
    }

    public async Task<BuildState?> ReadAsync(Transaction tx, string tag)
    {
        var stored = await tx.ReadStoredAsync(_keys.StateOf(tag)).ConfigureAwait(false);
        return ProjectionJson.Parse<BuildState>(stored);
    }

    /// <summary>Returns the current build. If it accepts no changes, a failover cannot bring back an earlier build that does.</summary>
    public async Task<BuildState?> ReadReliablyAsync(CancellationToken cancellationToken)
    {
        var build = await ReadAsync(cancellationToken).ConfigureAwait(false);
        if (build is { AcceptsChanges: true })
        {
            return build;
        }

        // Unlike the read above, a transaction waits for the replicas.
        return await store.RunSystemAsync(tx => ReadAsync(tx, FirstTag), options: null, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Makes a transaction commit only while a partition belongs to a build.</summary>
    /// <exception cref="BuildChangedException">The partition belongs to another build.</exception>
    public async Task RequireAsync(Transaction tx, string tag, BuildState build)
    {
        var current = await ReadAsync(tx, tag).ConfigureAwait(false);
        if (current?.Id != build.Id)
        {
            throw new BuildChangedException();
        }
    }

    /// <summary>Returns false if a partition is behind the current build, because its server has lost data.</summary>
    public async Task<bool> IsInAllPartitionsAsync(BuildState build, CancellationToken cancellationToken)
    {
        var others = await Task.WhenAll(OtherTags.Select(tag => ReadAsync(tag, cancellationToken))).ConfigureAwait(false);
        return Array.TrueForAll(others, other => other?.Id == build.Id && other.Phase >= build.Phase);
    }

    /// <exception cref="TransactionRejectedException">The server of a partition is full.</exception>
    public Task ThrowIfFullAsync(CancellationToken cancellationToken)
    {
        return Task.WhenAll(rows.Layout.Tags.Select(ProbeAsync));

        Task ProbeAsync(string tag)
            => store.RunSystemAsync(tx => Task.FromResult(tx.Write(_keys.ProbeOf(tag), [], s_probeTtl)), options: null, cancellationToken);
    }

    /// <summary>Replaces the current build in all partitions. From then on, nobody can read or change its rows.</summary>
    /// <returns>true if an earlier build may have left keys.</returns>
    /// <exception cref="BuildChangedException">Another instance has changed a state meanwhile.</exception>
    public async Task<bool> ReplaceAsync(BuildState? current, BuildState next, CancellationToken cancellationToken)
    {
        // These reads come first. If this call stalls until a later build has begun, its writes then find other values.
        var others = await Task.WhenAll(OtherTags.Select(tag => ReadAsync(tag, cancellationToken))).ConfigureAwait(false);
        await SwapAsync(FirstTag, current, next, cancellationToken).ConfigureAwait(false);
        await Task.WhenAll(OtherTags.Zip(others, (tag, other) => SwapAsync(tag, other, next, cancellationToken))).ConfigureAwait(false);
        if (current is not null || Array.Exists(others, other => other is not null))
        {
            return true;
        }

        // If Redis has lost only the states, the new build must not continue from the progress of the earlier one.
        var progress = await store.Storage.ReadAsync(_keys.Progress, cancellationToken).ConfigureAwait(false);
        return progress.Value is not null;
    }

    /// <summary>Moves a build to its next phase in all partitions. Null ends a removal.</summary>
    /// <exception cref="BuildChangedException">The build has been replaced.</exception>
    public async Task AdvanceAsync(BuildState current, BuildState? next, CancellationToken cancellationToken)
    {
        await Task.WhenAll(OtherTags.Select(tag => SwapAsync(tag, current, next, cancellationToken))).ConfigureAwait(false);
        await SwapAsync(FirstTag, current, next, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Deletes the rows and positions of earlier builds. Call it after <see cref="ReplaceAsync"/>.</summary>
    /// <exception cref="BuildChangedException">The build has been replaced.</exception>
    public Task ClearAsync(BuildState build, CancellationToken cancellationToken)
    {
        var scan = new ResumableScan(store, rows.Layout, ResumableScan.MaxKeysPerPage, cancellationToken);
        return scan.RunToEndAsync(keys => DeleteFoundAsync(build, keys, cancellationToken), DeleteIndexesAsync);

        // These commits also wait until the replicas have each deletion that the scan has seen.
        Task DeleteIndexesAsync() => DeleteKeysAsync(build, rows.Layout.Tags.Select(_keys.BlockedOf), cancellationToken);
    }

    private async Task DeleteFoundAsync(BuildState build, IReadOnlyList<string> keys, CancellationToken cancellationToken)
    {
        await DeleteKeysAsync(build, keys.Where(key => rows.IdIn(key) is null), cancellationToken).ConfigureAwait(false);

        // Only a row itself names its index entries, so it is read before it is deleted.
        var ids = keys.Select(rows.IdIn).OfType<string>().ToList();
        await foreach (var batch in new RecordBatches(store.Storage, rows, cancellationToken).ReadAsync(ids).ConfigureAwait(false))
        {
            await DeleteAsync(build, batch, row => row.Key, DeleteRow, cancellationToken).ConfigureAwait(false);
        }

        void DeleteRow(Transaction tx, RecordRead row)
        {
            row.ShareWith(tx);
            tx.Records.Write(new RecordWrite(rows, row.Id, Json: null));
        }
    }

    private Task DeleteKeysAsync(BuildState build, IEnumerable<string> keys, CancellationToken cancellationToken)
        => DeleteAsync(build, keys, key => key, (tx, key) => tx.Write(key, value: null), cancellationToken);

    private Task DeleteAsync<T>(
        BuildState build,
        IEnumerable<T> items,
        Func<T, string> keyOf,
        Action<Transaction, T> delete,
        CancellationToken cancellationToken)
    {
        // Each row can have several index entries, and a commit has a limit of changes.
        const int KeysPerCommit = 100;

        var chunks = items.GroupBy(item => HashTag.Of(keyOf(item))).SelectMany(partition => partition.Chunk(KeysPerCommit));
        return Task.WhenAll(chunks.Select(chunk => store.RunSystemAsync(tx => RunAsync(tx, chunk), s_evenIfFull, cancellationToken)));

        async Task RunAsync(Transaction tx, T[] chunk)
        {
            await RequireAsync(tx, HashTag.Of(keyOf(chunk[0])), build).ConfigureAwait(false);
            foreach (var item in chunk)
            {
                delete(tx, item);
            }
        }
    }

    private Task SwapAsync(string tag, BuildState? expected, BuildState? next, CancellationToken cancellationToken)
    {
        return store.RunSystemAsync(RunAsync, s_evenIfFull, cancellationToken);

        async Task RunAsync(Transaction tx)
        {
            var current = await ReadAsync(tx, tag).ConfigureAwait(false);
            if (current != expected && current != next)
            {
                throw new BuildChangedException();
            }

            tx.Write(_keys.StateOf(tag), next is null ? null : ProjectionJson.ToBytes(next));
        }
    }
}
