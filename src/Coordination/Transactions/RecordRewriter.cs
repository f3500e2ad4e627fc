using System.Text;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>The result of <see cref="IRedisStore.RewriteAsync"/>.</summary>
/// <param name="Rewritten">The number of records that this call has rewritten.</param>
/// <param name="UnreadableIds">The ids of up to 1,000 unreadable records. Until you repair or delete them, no new index is built.</param>
public sealed record RewriteResult(long Rewritten, IReadOnlyList<string> UnreadableIds);

/// <summary>
/// One call of <see cref="IRedisStore.RewriteAsync"/>. It stores no progress, because <see cref="StoredRecord.Shape"/>
/// shows which records are already rewritten.
/// </summary>
internal sealed class RecordRewriter<T>(RedisStore store, ILogger logger)
    where T : class
{
    private const int MaxPasses = 5;
    private const int MaxUnreadableIds = 1000;

    private readonly RecordType _type = store.Records.Of<T>();
    private readonly HashSet<string> _unreadable = new(StringComparer.Ordinal);

    public async Task<RewriteResult> RunAsync(CancellationToken cancellationToken)
    {
        UnitOfWork.Suppress();
        await store.Storage.EnsureAsync(_type.Layout, store: true, cancellationToken).ConfigureAwait(false);

        var mark = Guid.NewGuid().ToString("N");
        var begun = await ChangeCatalogsAsync((catalog, _) => catalog.BeginBuild(mark), cancellationToken)
            .ConfigureAwait(false);

        // A scan can miss keys during a failover or while slots move, so the last pass must find nothing to do.
        long total = 0;
        for (var pass = 0; pass < MaxPasses; pass++)
        {
            var rewritten = await RewriteAllAsync(cancellationToken).ConfigureAwait(false);
            total += rewritten;
            if (rewritten > 0)
            {
                continue;
            }

            // A new index would lack the unreadable records.
            if (_unreadable.Count == 0)
            {
                await ChangeCatalogsAsync((catalog, number) => catalog.FinishBuild(begun[number]), cancellationToken)
                    .ConfigureAwait(false);
            }

            return new RewriteResult(total, [.. _unreadable]);
        }

        throw new InvalidOperationException(
            $"Other code keeps writing '{_type.Name}' in another form. Upgrade all instances first.");
    }

    /// <summary>Changes the <see cref="IndexCatalog"/> of each partition, and returns the new entries.</summary>
    private Task<string[][]> ChangeCatalogsAsync(
        Func<IndexCatalog, int, string[]> change,
        CancellationToken cancellationToken)
    {
        IMarkStore raw = store;
        var transactions = _type.Layout.Tags.Select((tag, number) => raw.TransactAsync(
            work: null,
            tx => ChangeAsync((Transaction)tx, tag, number),
            options: null,
            cancellationToken));
        return Task.WhenAll(transactions);

        async Task<string[]> ChangeAsync(Transaction tx, string tag, int number)
        {
            var catalog = await tx.ReadCatalogAsync(_type, tag).ConfigureAwait(false);
            var entries = change(catalog, number);
            if (!entries.SequenceEqual(catalog.Entries))
            {
                var text = string.Join(' ', entries);
                var value = text == _type.Layout.FirstIndexes ? null : Encoding.UTF8.GetBytes(text);
                tx.Write(IndexCatalog.KeyOf(_type, tag), value, timeToLive: null);
            }

            return entries;
        }
    }

    private async Task<long> RewriteAllAsync(CancellationToken cancellationToken)
    {
        _unreadable.Clear();
        long rewritten = 0;
        await foreach (var keys in store.Storage.ScanAsync(_type.Name + ":{", cancellationToken).ConfigureAwait(false))
        {
            var rewrites = keys.Select(key => RewriteAsync(key, cancellationToken));
            var results = await Task.WhenAll(rewrites).ConfigureAwait(false);
            rewritten += results.Count(isRewritten => isRewritten);
        }

        return rewritten;
    }

    private async Task<bool> RewriteAsync(string key, CancellationToken cancellationToken)
    {
        // Locks and streams can have the same prefix.
        if (_type.IdIn(key) is not { } id)
        {
            return false;
        }

        try
        {
            if (_type.Options.Fold is not null)
            {
                // Always replay the history, because the stored record does not show whether a Fold function has
                // changed.
                return await store
                    .TransactAsync(tx => ((Transaction)tx).FoldAgainAsync(_type, id), null, cancellationToken)
                    .ConfigureAwait(false);
            }

            var value = await store.Storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
            var stored = StoredRecord.Parse(key, value.Value);
            if (stored is null || _type.IsCurrent(stored))
            {
                return false;
            }

            return await store.TransactAsync(tx => RewriteAsync(tx, id), null, cancellationToken).ConfigureAwait(false);
        }
        catch (InvalidDataException e)
        {
            logger.LogWarning(e, "The record {Key} was not rewritten.", key);
            lock (_unreadable)
            {
                if (_unreadable.Count < MaxUnreadableIds)
                {
                    _unreadable.Add(id);
                }
            }

            return false;
        }
    }

    private static async Task<bool> RewriteAsync(IRedisTransaction tx, string id)
    {
        if (await tx.GetAsync<T>(id).ConfigureAwait(false) is not { } record)
        {
            return false;
        }

        tx.Set(id, record);
        return true;
    }
}

/// <summary>Rewrites the records of a type as a leader service.</summary>
internal sealed class RewriteService<T>(IRedisStore store, ILogger<RedisStore> logger) : BackgroundService
    where T : class
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var result = await store.RewriteAsync<T>(stoppingToken).ConfigureAwait(false);
        logger.LogInformation(
            "The rewrite of {Type} has ended. It changed {Rewritten} records; {Unreadable} are unreadable.",
            typeof(T),
            result.Rewritten,
            result.UnreadableIds.Count);
    }
}
