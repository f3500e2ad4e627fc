using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>Makes a projection catch up with the records that a <see cref="ChangeStream"/> names.</summary>
/// <param name="projection">The projection.</param>
/// <param name="source">The record type whose stream the group reads.</param>
/// <param name="onBlockedAsync">Called after a record has been blocked.</param>
internal sealed class ProjectionRoute(Projection projection, ProjectionSource source, Func<CancellationToken, Task> onBlockedAsync)
    : EventRoute(source.Changes), IBatchRoute
{
    private const int TurnCount = 16;

    // Records with the same hash code, modulo this count, share a turn.
    private readonly SemaphoreSlim[] _turns = [.. Enumerable.Range(0, TurnCount).Select(_ => new SemaphoreSlim(1))];

    /// <summary>Returns the consumer group that runs this route.</summary>
    public GroupContext CreateGroup()
    {
        var options = new ConsumerGroupOptions
        {
            Group = projection.Rows.Name,
            MaxConcurrency = 4,

            // The first build reads all histories after the group has been created.
            StartAt = StartPosition.End,

            // Applying a history again is harmless, so another instance may take over soon, and a shutdown need not wait.
            MinIdle = TimeSpan.FromSeconds(5),
            DrainTimeout = TimeSpan.FromSeconds(1),

            // An entry never becomes a dead letter, because the rows would then stay wrong.
            MaxDeliveries = int.MaxValue,
            CrashesBeforeLastTry = int.MaxValue,
            MaxRetryDelay = TimeSpan.FromSeconds(5),
        };
        var routes = new EventRoutes([this], options);
        return new GroupContext(source.Changes.Stream, routes, options, projection.Store, projection.Store.Clock, projection.Logger);
    }

    public override Task<DeliveryDecision> HandleAsync(Delivery delivery) => HandleAsync(new BatchDelivery([delivery]));

    public async Task<DeliveryDecision> HandleAsync(BatchDelivery batch)
    {
        var token = batch.First.Token;
        var changes = batch.Deliveries.Select(delivery => (HistoryChange)delivery.Event!).ToList();
        var failures = await CatchUpAsync(changes, token).ConfigureAwait(false);
        if (failures.Count > 0)
        {
            await onBlockedAsync(token).ConfigureAwait(false);
        }

        if (source.HasSharedRows)
        {
            var deletions = changes.Where(change => change.DeletedEvents > 0);
            await Task.WhenAll(deletions.Select(deletion => WarnIfUncountedAsync(deletion, token))).ConfigureAwait(false);
        }

        return batch.First.Handled();
    }

    public override Task<DeliveryDecision> GiveUpAsync(Delivery delivery) => HandleAsync(delivery);

    private async Task<List<InvalidDataException>> CatchUpAsync(List<HistoryChange> changes, CancellationToken token)
    {
        var records = changes.ConvertAll(change => new SourceRecord(change, Id: null));
        var turn = FindTurn(changes);
        if (turn is not null)
        {
            await turn.WaitAsync(token).ConfigureAwait(false);
        }

        try
        {
            return await Projector.CatchUpAsync(projection, source, records, evenIfFull: true, token).ConfigureAwait(false);
        }
        finally
        {
            turn?.Release();
        }
    }

    /// <summary>Returns the turn of the id that a batch deletes most often; null if it deletes none twice.</summary>
    /// <remarks>Such an id has a backlog of deleted histories. Without turns, each worker would follow all of them.</remarks>
    private SemaphoreSlim? FindTurn(List<HistoryChange> changes)
    {
        var deletions = changes.Where(change => change.KeptAs is not null).CountBy(change => change.Hash);
        var (hash, count) = deletions.DefaultIfEmpty().MaxBy(ofId => ofId.Value);
        if (!source.HasSharedRows || count < 2)
        {
            return null;
        }

        return _turns[(uint)hash.GetHashCode(StringComparison.Ordinal) % TurnCount];
    }

    /// <summary>Warns if shared rows lack some events, because their deleted history was no longer there.</summary>
    private async Task WarnIfUncountedAsync(HistoryChange deletion, CancellationToken token)
    {
        var key = projection.Keys.PositionOf(source.Type, deletion);
        var stored = await projection.Store.Storage.ReadAsync(key, token).ConfigureAwait(false);
        if (ProjectionJson.Parse<HistoryPosition>(stored) is not { } position)
        {
            return;
        }

        // A position that has moved on to a later history no longer has the count of this one.
        var hasEnded = position.Id is null;
        var hasCount = hasEnded && (deletion.KeptAs is null || deletion.KeptAs == position.LastDeletion);
        if (hasCount || await HasExpiredAsync(deletion, token).ConfigureAwait(false))
        {
            Projector.WarnOfLostEvents(projection, source, deletion.DeletedEvents - (hasEnded ? position.Count : 0));
        }
    }

    private async Task<bool> HasExpiredAsync(HistoryChange deletion, CancellationToken token)
    {
        if (deletion.KeptAs is not { } name)
        {
            return false;
        }

        var key = DeletedHistory.KeyOf(source.Type, deletion, name);
        return await projection.Store.Storage.CountFieldsAsync(key, token).ConfigureAwait(false) == 0;
    }
}
