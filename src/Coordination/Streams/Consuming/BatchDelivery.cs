namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>One call of an <see cref="IBatchHandler{T}"/>.</summary>
/// <remarks>
/// The batch uses the final commit of its first event. This commit also marks each other event as handled, as that
/// event's own commit would.
/// </remarks>
internal sealed class BatchDelivery(IReadOnlyList<Delivery> deliveries)
{
    private volatile bool _hasTriedToCommit;
    private volatile bool _isApplied;

    public IReadOnlyList<Delivery> Deliveries => deliveries;

    public Delivery First => deliveries[0];

    /// <summary>Calls the handler with the events that are new.</summary>
    /// <returns>true if all events can be acknowledged; false if each must be delivered again by itself.</returns>
    /// <param name="all">The events, which may include duplicates.</param>
    /// <param name="route">The route of the events.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public static async Task<bool> RunAsync(List<Delivery> all, EventRoute route, CancellationToken cancellationToken)
    {
        var distinct = all.DistinctBy(delivery => delivery.Context.EventId).ToList();
        var resuming = distinct.Select(delivery => delivery.TryResumeAsync(cancellationToken));
        var isHandled = await Task.WhenAll(resuming).ConfigureAwait(false);
        var unhandled = distinct.Where((_, i) => !isHandled[i]).ToList();
        if (unhandled.Count == 0)
        {
            return true;
        }

        if (unhandled.Exists(delivery => delivery.MayHaveMarks))
        {
            // Another copy of this event is unfinished, and may have chosen another partition for its final commit.
            return false;
        }

        var batch = new BatchDelivery(unhandled);
        try
        {
            await batch.First.CallAsync((_, token) => batch.CallHandlerAsync(route, token), cancellationToken)
                .ConfigureAwait(false);
        }
        catch (BatchConflictException)
        {
            return false;
        }

        return batch._isApplied || !batch._hasTriedToCommit;
    }

    /// <inheritdoc cref="EventBatch{T}.CommitAsync(Func{IRedisTransaction, Task}, TransactionOptions?, CancellationToken)"/>
    public async Task<bool> CommitAsync(
        Func<IRedisTransaction, Task> function,
        TransactionOptions? options,
        CancellationToken cancellationToken)
    {
        _hasTriedToCommit = true;
        // A partition that is recorded for the whole batch could be the wrong one for an event that is then retried by itself.
        First.OtherPartitionRemedy = "A batch commits in the partition of its events. Give the records and the events the same "
            + "Partitions and partition key, or use an IEventHandler.";
        try
        {
            var isApplied = await First.CommitAsync(
                tx => RunAsync((IRawTransaction)tx, function), options, cancellationToken).ConfigureAwait(false);
            _isApplied = isApplied;
            return isApplied;
        }
        catch (BatchConflictException)
        {
            return false;
        }
    }

    private async Task CallHandlerAsync(EventRoute route, CancellationToken cancellationToken)
    {
        await route.HandleBatchAsync!(this, cancellationToken).ConfigureAwait(false);
        if (_hasTriedToCommit && !First.HasCommitted)
        {
            // The handler has ignored the failure of its commit. One bad event must not make the group skip all the others.
            throw new BatchConflictException();
        }
    }

    private async Task<byte[]> RunAsync(IRawTransaction tx, Func<IRedisTransaction, Task> function)
    {
        var home = First.Marks.Keys.Home;
        var others = deliveries.Skip(1).ToList();
        foreach (var other in others)
        {
            other.MayHaveMarks = true;
            other.Marks.Prefetch(tx, home, Marks.FinalCommit);
        }

        await function(tx).ConfigureAwait(false);

        var reading = others.Select(other => other.Marks.ReadAsync(tx, home, Marks.FinalCommit));
        var marks = await Task.WhenAll(reading).ConfigureAwait(false);
        foreach (var (other, mark) in others.Zip(marks))
        {
            if (mark.State.Phase != MarkPhase.None)
            {
                throw new BatchConflictException();
            }

            other.Marks.Write(tx, home, Marks.FinalCommit, [], mark.State);
        }

        return [];
    }

    /// <summary>Ends a batch that cannot commit as a whole.</summary>
    private sealed class BatchConflictException : Exception;
}
