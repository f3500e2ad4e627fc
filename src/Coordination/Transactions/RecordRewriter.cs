using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>The result of <see cref="IRedisStore.RewriteAsync"/>.</summary>
/// <param name="Rewritten">The number of records that this call has rewritten.</param>
/// <param name="UnreadableIds">The ids of up to 1,000 unreadable records. Until you repair or delete them, no new index is built.</param>
public sealed record RewriteResult(long Rewritten, IReadOnlyList<string> UnreadableIds);

/// <summary>One call of <see cref="IRedisStore.RewriteAsync"/>. The shapes of the records show its progress, so it stores none.</summary>
internal sealed class RecordRewriter<T>(RedisStore store, ILogger logger)
    where T : class
{
    private const int MaxPasses = 5;
    private const int MaxUnreadableIds = 1000;

    private readonly RecordType _type = store.Records.Of<T>();
    private readonly HashSet<string> _unreadable = new(StringComparer.Ordinal);
    private long _rewritten;

    public async Task<RewriteResult> RunAsync(CancellationToken cancellationToken)
    {
        UnitOfWork.Suppress();
        var begun = await IndexCatalog.BeginBuildAsync(store, _type, cancellationToken).ConfigureAwait(false);
        // A scan can miss keys during a failover or while slots move, so the last pass must find nothing to do.
        for (var pass = 0; pass < MaxPasses; pass++)
        {
            var before = _rewritten;
            _unreadable.Clear();
            await foreach (var keys in store.Storage.ScanAsync(_type.Name + ":{", cancellationToken).ConfigureAwait(false))
            {
                var results = await Task.WhenAll(keys.Select(key => RewriteAsync(key, cancellationToken))).ConfigureAwait(false);
                _rewritten += results.Count(isRewritten => isRewritten);
            }
            if (_rewritten > before)
            {
                continue;
            }
            // A new index would lack the unreadable records.
            if (_unreadable.Count == 0)
            {
                await IndexCatalog.FinishBuildAsync(store, _type, begun, cancellationToken).ConfigureAwait(false);
            }
            return new RewriteResult(_rewritten, [.. _unreadable]);
        }
        throw new InvalidOperationException($"Other code keeps writing '{_type.Name}' in another form. Upgrade all instances first.");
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
                // The shape does not reveal a changed function.
                return await store.TransactAsync(tx => ((Transaction)tx).FoldAgainAsync(_type, id), null, cancellationToken)
                    .ConfigureAwait(false);
            }
            var value = await store.Storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
            if (StoredRecord.Parse(key, value.Value) is not { } stored || _type.IsCurrent(stored))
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
        logger.LogInformation("The rewrite of {Type} has ended. It changed {Rewritten} records; {Unreadable} are unreadable.",
            typeof(T), result.Rewritten, result.UnreadableIds.Count);
    }
}
