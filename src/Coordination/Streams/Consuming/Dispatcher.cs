using System.Threading.Channels;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Distributes entries to a limited number of workers, and passes each result on.</summary>
/// <remarks>
/// If entries are ordered, only the first entry of each ordering key is handled or retried: it has the turn. The others
/// are parked in <see cref="OrderingQueues"/>. Each batch handler has a worker of its own, whose batches also include
/// parked entries.
/// </remarks>
internal sealed class Dispatcher(
    GroupContext group,
    InFlightEntries inFlight,
    EventProcessor processor,
    Acknowledger acknowledger,
    Action<InFlightEntry, DeliveryDecision> retry)
{
    // This limit stops the reader while the workers are busy, so that the reader is at most one batch ahead. FairReader
    // limits itself, and must not wait here, because it also reports the results.
    private readonly Channel<InFlightEntry> _ready
        = Channel.CreateBounded<InFlightEntry>(group.IsFair ? group.Options.MaxConcurrency : group.Options.BatchSize);

    private readonly OrderingQueues _order = new(group, inFlight);

    private readonly Dictionary<string, BatchQueue> _batchQueues = processor.Routes.All
        .Where(route => route.IsBatched)
        .ToDictionary(route => route.EventName, _ => new BatchQueue(group.Options.BatchSize));

    /// <summary>Adds entries, and waits while the queue is full. After a cancellation, the others remain unhandled.</summary>
    public async Task AddAsync(List<InFlightEntry> entries, CancellationToken cancellationToken)
    {
        foreach (var entry in entries)
        {
            await AddAsync(entry, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <remarks>Parking never waits for room, because the caller may hold the entry that the parked ones wait for.</remarks>
    public ValueTask AddAsync(InFlightEntry entry, CancellationToken cancellationToken)
    {
        // If OrderingKey is already set, the entry is the first of its key and need not wait.
        var needsTurn = group.IsOrdered && entry.OrderingKey is null;
        if (needsTurn && processor.Routes.OrderingKeyOf(entry) is { } key && !_order.TryTakeTurn(entry, key))
        {
            return default;
        }

        if (BatchQueueOf(entry) is { } batches)
        {
            return batches.AddAsync(entry, cancellationToken);
        }

        return _ready.Writer.WriteAsync(entry, cancellationToken);
    }

    /// <summary>Ends the turn of an entry that is no longer in flight, and queues the next entry with its key.</summary>
    public ValueTask EndTurnAsync(InFlightEntry entry, CancellationToken cancellationToken)
    {
        var next = _order.PassTurn(entry);
        if (next is null)
        {
            return default;
        }

        return AddAsync(next, cancellationToken);
    }

    /// <summary>Marks the queue as complete. The workers finish the entries that they have started, and then end.</summary>
    public void Complete()
    {
        _ready.Writer.TryComplete();
        foreach (var queue in _batchQueues.Values)
        {
            queue.Complete();
        }
    }

    /// <summary>Runs the workers until <see cref="Complete"/> is called.</summary>
    /// <param name="stopping">A token that stops the workers from taking more entries. These stay in flight.</param>
    /// <param name="drained">A token that cancels the running handlers.</param>
    public Task RunAsync(CancellationToken stopping, CancellationToken drained)
    {
        var workers = Enumerable.Range(0, group.Options.MaxConcurrency).Select(_ => WorkAsync(stopping, drained));
        var batchWorkers = _batchQueues.Values.Select(queue => WorkOnBatchesAsync(queue, stopping, drained));
        return Task.WhenAll(workers.Concat(batchWorkers));
    }

    private async Task WorkAsync(CancellationToken stopping, CancellationToken drained)
    {
        // Unlike Task.Yield, this also leaves the synchronization context of the caller.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        await foreach (var entry in _ready.Reader.ReadAllAsync(CancellationToken.None).ConfigureAwait(false))
        {
            await HandleKeyAsync(entry, stopping, drained).ConfigureAwait(false);
        }
    }

    /// <summary>Handles an entry, and then the entries that are parked behind it.</summary>
    private async ValueTask HandleKeyAsync(InFlightEntry first, CancellationToken stopping, CancellationToken drained)
    {
        var next = first;
        while (next is not null)
        {
            if (!next.IsLoaded)
            {
                await _order.LoadAsync(next, stopping).ConfigureAwait(false);
            }

            if (TryQueueForBatch(next))
            {
                return;
            }

            if (!await TryStartHandlerAsync(stopping).ConfigureAwait(false))
            {
                return;
            }

            try
            {
                next = await HandleAsync(next, stopping, drained).ConfigureAwait(false);
            }
            finally
            {
                group.Handlers.Release();
            }
        }
    }

    /// <summary>Handles one batch at a time. The entries that arrive in the meantime form the next one.</summary>
    private async Task WorkOnBatchesAsync(BatchQueue queue, CancellationToken stopping, CancellationToken drained)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        while (await queue.WaitAsync().ConfigureAwait(false))
        {
            if (!await TryStartHandlerAsync(stopping).ConfigureAwait(false))
            {
                return;
            }

            List<InFlightEntry> successors;
            try
            {
                successors = await HandleBatchAsync(queue, stopping, drained).ConfigureAwait(false);
            }
            finally
            {
                group.Handlers.Release();
            }

            foreach (var entry in successors)
            {
                if (TryQueueForBatch(entry))
                {
                    continue;
                }

                // This fails only if the consumer is stopping. It then releases the entry.
                var queuing = _ready.Writer.WriteAsync(entry, stopping).AsTask();
                await queuing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    /// <summary>Handles the waiting entries together or, if that fails, one at a time.</summary>
    /// <returns>The next entry of each key.</returns>
    private async Task<List<InFlightEntry>> HandleBatchAsync(
        BatchQueue queue,
        CancellationToken stopping,
        CancellationToken drained)
    {
        List<InFlightEntry> batch = [];
        List<InFlightEntry> firstOfEachKey = [];
        while (batch.Count < group.Options.MaxBatchedEvents && queue.Take() is { } first)
        {
            firstOfEachKey.Add(first);
            batch.Add(first);
            var parked = _order.Behind(first, group.Options.MaxBatchedEvents - batch.Count);
            batch.AddRange(parked.TakeWhile(entry => BatchQueueOf(entry) == queue));
        }

        var isHandled = await TryHandleTogetherAsync(batch, stopping, drained).ConfigureAwait(false);

        List<InFlightEntry> successors = [];
        foreach (var first in firstOfEachKey)
        {
            var next = first;
            while (next is { WasInBatch: true } && (isHandled || !stopping.IsCancellationRequested))
            {
                next = isHandled
                    ? await AcknowledgeAsync(next).ConfigureAwait(false)
                    : await HandleAsync(next, stopping, drained).ConfigureAwait(false);
            }

            if (next is not null)
            {
                successors.Add(next);
            }
        }

        return successors;
    }

    private async Task<bool> TryHandleTogetherAsync(
        List<InFlightEntry> batch,
        CancellationToken stopping,
        CancellationToken drained)
    {
        foreach (var entry in batch)
        {
            entry.WasInBatch = true;
            entry.State = EntryState.Running;
        }

        if (batch.Count == 1)
        {
            batch[0].State = EntryState.Queued;
            return false;
        }

        if (await processor.TryProcessBatchAsync(batch, stopping, drained).ConfigureAwait(false))
        {
            return true;
        }

        foreach (var entry in batch)
        {
            // The handler may have modified the decoded event.
            entry.Value = null;
            entry.State = EntryState.Queued;
        }

        return false;
    }

    private BatchQueue? BatchQueueOf(InFlightEntry entry)
    {
        if (_batchQueues.Count == 0)
        {
            return null;
        }

        var route = processor.Routes.BatchRouteOf(entry);
        return route is null ? null : _batchQueues[route.EventName];
    }

    private bool TryQueueForBatch(InFlightEntry entry)
    {
        var queue = BatchQueueOf(entry);
        if (queue is null)
        {
            return false;
        }

        queue.AddParked(entry);
        return true;
    }

    /// <summary>Waits until the instance may run one more handler. Returns false if the consumer is stopping.</summary>
    private async ValueTask<bool> TryStartHandlerAsync(CancellationToken stopping)
    {
        var waiting = group.Handlers.WaitAsync(stopping);
        await waiting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return waiting.IsCompletedSuccessfully;
    }

    /// <summary>Handles one entry.</summary>
    /// <returns>The next entry with the same key; null if there is none, or if this entry must be retried first.</returns>
    private async ValueTask<InFlightEntry?> HandleAsync(
        InFlightEntry entry,
        CancellationToken stopping,
        CancellationToken drained)
    {
        entry.State = EntryState.Running;
        inFlight.EndWait(entry);

        DeliveryDecision decision;
        try
        {
            decision = await processor.ProcessAsync(entry, stopping, drained).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            // The worker must continue with other entries. This delivery has no result, so it counts like a crash.
            group.Logger.LogError(
                e, "Unexpected failure while handling entry {EntryId} of {Stream}.", entry.Id, group.Stream);
            decision = new DeliveryDecision(EntryOutcome.Failed, entry.Attempts, group.Options.RetryDelay);
        }

        switch (decision.Outcome)
        {
            case EntryOutcome.Handled or EntryOutcome.Skipped:
                return await AcknowledgeAsync(entry).ConfigureAwait(false);

            case EntryOutcome.DeadLettered:
                return Finish(entry, ConsumerSignal.DeadLettered);

            case EntryOutcome.Postponed:
                return Finish(entry, ConsumerSignal.Postponed);

            case EntryOutcome.Cancelled:
                // The consumer is stopping. It then releases the entry, so that this delivery does not count.
                entry.State = EntryState.Queued;
                return null;

            default:
                _order.UnloadBehind(entry);
                retry(entry, decision);
                return null;
        }
    }

    private async ValueTask<InFlightEntry?> AcknowledgeAsync(InFlightEntry entry)
    {
        await acknowledger.AddAsync(entry).ConfigureAwait(false);
        return _order.PassTurn(entry);
    }

    private InFlightEntry? Finish(InFlightEntry entry, ConsumerSignal signal)
    {
        inFlight.Remove(entry);
        group.Signal(signal);
        return _order.PassTurn(entry);
    }
}
