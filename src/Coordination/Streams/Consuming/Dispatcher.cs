using System.Threading.Channels;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Distributes entries to a limited number of workers. If entries are ordered, only the first entry of each key is handled or retried.
/// Later entries with the same key are parked until the first one is finished. Each batch handler has one more worker, whose batches also
/// include parked entries.
/// </summary>
internal sealed class Dispatcher(
    GroupContext group, InFlightEntries inFlight, EventProcessor processor, Acknowledger acknowledger, RetrySchedule retries)
{
    // This limit stops the reader while the workers are busy, so that the reader is at most one batch ahead.
    private readonly Channel<InFlightEntry> _ready = Channel.CreateBounded<InFlightEntry>(group.Options.BatchSize);
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Queue<InFlightEntry>> _parked = new(StringComparer.Ordinal);

    private readonly Dictionary<string, BatchQueue> _batchQueues
        = processor.BatchedTypes.ToDictionary(type => type, _ => new BatchQueue(group.Options.BatchSize));

    /// <summary>
    /// Adds entries, and waits while the queue is full. If the call is cancelled, the remaining entries stay in flight until the consumer
    /// stops and releases them.
    /// </summary>
    public async Task AddAsync(List<InFlightEntry> entries, CancellationToken cancellationToken)
    {
        foreach (var entry in entries)
        {
            await AddAsync(entry, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <remarks>Parking never waits for room, because the caller may hold the very entry that the parked ones are waiting for.</remarks>
    public ValueTask AddAsync(InFlightEntry entry, CancellationToken cancellationToken)
    {
        if (group.IsOrdered && !entry.HasTurn && !IsItsTurn(entry))
        {
            return default;
        }
        return BatchQueueOf(entry)?.AddAsync(entry, cancellationToken) ?? _ready.Writer.WriteAsync(entry, cancellationToken);
    }

    /// <summary>Ends the turn of an entry that is no longer in flight, and queues the next entry with the same key.</summary>
    public ValueTask EndTurnAsync(InFlightEntry entry, CancellationToken cancellationToken)
        => Next(entry) is { } next ? AddAsync(next, cancellationToken) : ValueTask.CompletedTask;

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
    /// <param name="stopping">A token that, when cancelled, stops the workers from taking more entries. These entries stay in
    /// flight.</param>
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
            InFlightEntry? next = entry;
            while (next is not null && !TryQueueForBatch(next) && await TryStartHandlerAsync(stopping).ConfigureAwait(false))
            {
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
    }

    /// <summary>Handles one batch at a time. The entries that arrive in the meantime form the next one.</summary>
    private async Task WorkOnBatchesAsync(BatchQueue queue, CancellationToken stopping, CancellationToken drained)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        while (await queue.WaitAsync().ConfigureAwait(false) && await TryStartHandlerAsync(stopping).ConfigureAwait(false))
        {
            List<InFlightEntry> successors;
            try
            {
                successors = await HandleBatchAsync(queue, stopping, drained).ConfigureAwait(false);
            }
            finally
            {
                group.Handlers.Release();
            }
            foreach (var entry in successors.Where(entry => !TryQueueForBatch(entry)))
            {
                // This fails only if the consumer is stopping. It then releases the entry.
                await _ready.Writer.WriteAsync(entry, stopping).AsTask().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    /// <summary>Handles the waiting entries together or, if that fails, one at a time. Returns the next entry of each key.</summary>
    private async Task<List<InFlightEntry>> HandleBatchAsync(BatchQueue queue, CancellationToken stopping, CancellationToken drained)
    {
        List<InFlightEntry> batch = [];
        List<InFlightEntry> firstOfEachKey = [];
        while (batch.Count < group.Options.MaxBatchedEvents && queue.Take() is { } first)
        {
            firstOfEachKey.Add(first);
            batch.Add(first);
            batch.AddRange(ParkedBehind(first, queue, group.Options.MaxBatchedEvents - batch.Count));
        }
        var isHandled = batch.Count > 1 && await processor.TryProcessBatchAsync(batch, stopping, drained).ConfigureAwait(false);
        batch.ForEach(entry => entry.WasInBatch = true);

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

    /// <summary>Returns the entries with the same key that can follow an entry in its batch. They stay parked.</summary>
    private List<InFlightEntry> ParkedBehind(InFlightEntry first, BatchQueue queue, int maxCount)
    {
        lock (_lock)
        {
            return first.HasTurn ? [.. _parked[first.Key!].Take(maxCount).TakeWhile(entry => BatchQueueOf(entry) == queue)] : [];
        }
    }

    private BatchQueue? BatchQueueOf(InFlightEntry entry)
        => _batchQueues.Count > 0 && processor.BatchRouteOf(entry) is { } route ? _batchQueues[route.EventName] : null;

    private bool TryQueueForBatch(InFlightEntry entry)
    {
        var queue = BatchQueueOf(entry);
        queue?.AddParked(entry);
        return queue is not null;
    }

    /// <summary>Waits until the instance may run one more handler. Returns false if the consumer is stopping.</summary>
    private async ValueTask<bool> TryStartHandlerAsync(CancellationToken stopping)
    {
        var waiting = group.Handlers.WaitAsync(stopping);
        await waiting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return waiting.IsCompletedSuccessfully;
    }

    private async ValueTask<InFlightEntry?> AcknowledgeAsync(InFlightEntry entry)
    {
        await acknowledger.AddAsync(entry).ConfigureAwait(false);
        return Next(entry);
    }

    /// <summary>
    /// Handles one entry. Returns the next entry with the same key, or null if there is none or if this entry must be retried first.
    /// </summary>
    private async ValueTask<InFlightEntry?> HandleAsync(InFlightEntry entry, CancellationToken stopping, CancellationToken drained)
    {
        var outcome = EntryOutcome.Failed;
        try
        {
            entry.HasStarted = true;
            inFlight.EndWait(entry);
            outcome = await processor.ProcessAsync(entry, stopping, drained).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            // The worker must continue with other entries.
            group.Logger.LogError(e, "Unexpected failure while handling entry {EntryId} of {Stream}.", entry.Id, group.Stream);
        }
        switch (outcome)
        {
            case EntryOutcome.Handled or EntryOutcome.Skipped:
                return await AcknowledgeAsync(entry).ConfigureAwait(false);
            case EntryOutcome.Failed or EntryOutcome.Interrupted or EntryOutcome.Deferred:
                retries.Add(entry, outcome);
                group.Signal(ConsumerSignal.RetryScheduled);
                return null;
            case EntryOutcome.Cancelled:
                // The consumer is stopping. It then releases the entry, so that this delivery does not count.
                entry.HasStarted = false;
                return null;
            default:
                inFlight.Remove(entry);
                group.Signal(outcome == EntryOutcome.DeadLettered ? ConsumerSignal.DeadLettered : ConsumerSignal.Postponed);
                return Next(entry);
        }
    }

    private bool IsItsTurn(InFlightEntry entry)
    {
        entry.Key ??= processor.KeyOf(entry);
        if (entry.Key is null)
        {
            return true;
        }
        lock (_lock)
        {
            if (_parked.TryGetValue(entry.Key, out var parked))
            {
                parked.Enqueue(entry);
                return false;
            }
            _parked.Add(entry.Key, new Queue<InFlightEntry>(0));
            entry.HasTurn = true;
        }
        return true;
    }

    private InFlightEntry? Next(InFlightEntry entry)
    {
        if (!entry.HasTurn)
        {
            return null;
        }
        entry.HasTurn = false;
        InFlightEntry? next;
        lock (_lock)
        {
            if (!_parked[entry.Key!].TryDequeue(out next))
            {
                _parked.Remove(entry.Key!);
                return null;
            }
            next.HasTurn = true;
        }
        return next;
    }
}
