using System.Runtime.CompilerServices;

namespace AspireRedis.Coordination;

/// <summary>Reads and repairs sagas. It knows the saga types that the application has added to one deployment.</summary>
internal sealed class SagaClient(RedisStore records) : ISagas
{
    private const int MinPollMilliseconds = 10;
    private const int MaxPollMilliseconds = 500;

    public async Task<SagaInfo<T>?> GetAsync<T>(RecordId id, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentException.ThrowIfNullOrEmpty(id.Text, nameof(id));
        var saga = await SagaWriter.Of<T>(records).Store.GetAsync(id.Text, cancellationToken).ConfigureAwait(false);
        var state = await records.GetAsync<T>(id, cancellationToken).ConfigureAwait(false);
        return saga is null || state is null ? null : new SagaInfo<T>(saga, state);
    }

    public async IAsyncEnumerable<SagaInfo<T>> WatchAsync<T>(
        RecordId id,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
        where T : class
    {
        SagaInfo<T>? last = null;
        var pause = 0;
        while (last is not { HasEnded: true })
        {
            // This uses the real clock, so that a test with a fake one can watch too.
            await Task.Delay(pause, cancellationToken).ConfigureAwait(false);
            pause = Math.Clamp(2 * pause, MinPollMilliseconds, MaxPollMilliseconds);

            var current = await ReadAsync().ConfigureAwait(false);
            if (VersionOf(current) == VersionOf(last))
            {
                continue;
            }

            if (current is null)
            {
                yield break;
            }

            yield return current;
            last = current;
            pause = MinPollMilliseconds;
        }

        static (string?, int?, SagaEntry?, CancellationStatus?) VersionOf(SagaInfo? saga)
            => (saga?.Record.Tag, saga?.Record.Visit, saga?.Timeline[^1], saga?.Cancellation);

        async Task<SagaInfo<T>?> ReadAsync()
        {
            try
            {
                return await GetAsync<T>(id, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (RedisFailure.IsOutage(e))
            {
                return last;
            }
        }
    }

    public Task<Page<SagaInfo>> ListAsync<T>(
        SagaStatus status,
        string? stepName = null,
        string? cursor = null,
        CancellationToken cancellationToken = default)
        where T : class
        => SagaWriter.Of<T>(records).Store.ListAsync(status, stepName, cursor, cancellationToken);

    public Task RetryAsync(SagaInfo saga, CancellationToken cancellationToken = default)
        => RepairAsync(saga, SagaRepair.Retry, cancellationToken);

    public Task SkipAsync(SagaInfo saga, CancellationToken cancellationToken = default)
        => RepairAsync(saga, SagaRepair.Skip, cancellationToken);

    public Task AbortAsync(SagaInfo saga, CancellationToken cancellationToken = default)
        => RepairAsync(saga, SagaRepair.Abort, cancellationToken);

    public Task<int> RepairAllAsync<T>(
        SagaRepair repair,
        SagaStatus status,
        string? stepName = null,
        CancellationToken cancellationToken = default)
        where T : class
        => SagaWriter.Of<T>(records).Store.RepairAllAsync(repair, status, stepName, cancellationToken);

    private Task RepairAsync(SagaInfo saga, SagaRepair repair, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(saga);
        var store = SagaWriter.AllOf(records).First(writer => writer.Definition.Name == saga.Name).Store;
        return store.RepairAsync(saga.Id, saga.Position, repair, cancellationToken);
    }
}
