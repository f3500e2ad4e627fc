namespace AspireRedis.Coordination.Queue;

/// <summary>One call of an <see cref="IBatchHandler{T}"/>.</summary>
/// <remarks>
/// The batch uses the final commit of its first event. This commit also marks each other event as handled, as that
/// event's own commit would.
/// </remarks>
internal sealed class BatchDelivery(IReadOnlyList<Delivery> deliveries)
{
    private volatile bool _isApplied;

    public IReadOnlyList<Delivery> Deliveries => deliveries;

    public Delivery First => deliveries[0];

    /// <summary>Calls the handler with the events that are new.</summary>
    /// <returns>true if all events can be acknowledged; false if each must be delivered again by itself.</returns>
    /// <param name="all">The events, which may include duplicates.</param>
    /// <param name="route">The route of the events.</param>
    public static async Task<bool> RunAsync(List<Delivery> all, IBatchRoute route)
    {
        var distinct = all.DistinctBy(delivery => delivery.Context.EventId).ToList();
        var unhandled = await FindUnhandledAsync(distinct).ConfigureAwait(false);
        if (unhandled.Count == 0)
        {
            return true;
        }

        var batch = new BatchDelivery(unhandled);
        if (unhandled.Exists(delivery => delivery.Mark.Partition != batch.First.Mark.Partition))
        {
            return false;
        }

        batch.First.LeadsBatch = unhandled.Count > 1;
        try
        {
            await route.HandleAsync(batch).ConfigureAwait(false);
        }
        catch (BatchConflictException)
        {
            return false;
        }

        return batch._isApplied || !batch.First.HasCommitted;
    }

    /// <inheritdoc cref="AttemptContext.CommitAsync(Func{IRedisTransaction, Task}, RedisTransactionOptions?, CancellationToken)"/>
    public async Task<bool> CommitAsync(
        Func<IRedisTransaction, Task> function,
        RedisTransactionOptions? options,
        CancellationToken cancellationToken)
    {
        try
        {
            _isApplied = await First.CommitAsync(tx => RunAsync(tx, function), options, cancellationToken)
                .ConfigureAwait(false);
            return _isApplied;
        }
        catch (BatchConflictException)
        {
            return false;
        }
    }

    private static async Task<List<Delivery>> FindUnhandledAsync(List<Delivery> deliveries)
    {
        // Duplicates are rare, so one query usually covers the whole batch.
        var first = deliveries[0];
        var marks = deliveries.Select(delivery => delivery.Mark.Place);
        var mayBeHandled = deliveries.Exists(delivery => delivery.IsRepeated)
            || await first.Group.Store.Storage.HasAnyAsync(marks, first.Token).ConfigureAwait(false);
        if (!mayBeHandled)
        {
            return deliveries;
        }

        var isHandled = await Task.WhenAll(deliveries.Select(delivery => delivery.TryResumeAsync())).ConfigureAwait(false);
        return [.. deliveries.Where((_, i) => !isHandled[i])];
    }

    private async Task RunAsync(Transaction tx, Func<IRedisTransaction, Task> function)
    {
        var others = deliveries.Skip(1).ToList();
        foreach (var other in others)
        {
            other.MayHaveMark = true;
            other.Mark.AssumeMissing(tx);
            tx.Prefetch(other.Mark.Place);
        }

        await function(tx).ConfigureAwait(false);

        foreach (var other in others)
        {
            if (await other.Mark.ReadAsync(tx).ConfigureAwait(false) is not null)
            {
                throw new BatchConflictException();
            }

            other.Mark.Write(tx, Mark.Handled);
        }
    }

    /// <summary>Ends a batch that cannot commit as a whole.</summary>
    private sealed class BatchConflictException : Exception;
}
