using System.Threading.Channels;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Distributes entries to a limited number of workers. If entries are ordered, only the first entry of each key is handled or retried.
/// Later entries with the same key are parked until the first one is finished.
/// </summary>
internal sealed class Dispatcher(
    GroupContext group, InFlightEntries inFlight, EventProcessor processor, Acknowledger acknowledger, RetrySchedule retries)
{
    // This limit stops the reader while the workers are busy, so that the reader is at most one batch ahead.
    private readonly Channel<InFlightEntry> _ready = Channel.CreateBounded<InFlightEntry>(group.Options.BatchSize);
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Queue<InFlightEntry>> _parked = new(StringComparer.Ordinal);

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
        => !group.IsOrdered || entry.HasTurn || IsItsTurn(entry) ? _ready.Writer.WriteAsync(entry, cancellationToken) : default;

    /// <summary>Ends the turn of an entry that is no longer in flight, and queues the next entry with the same key.</summary>
    public ValueTask EndTurnAsync(InFlightEntry entry, CancellationToken cancellationToken)
        => Next(entry) is { } next ? AddAsync(next, cancellationToken) : ValueTask.CompletedTask;

    /// <summary>Marks the queue as complete. The workers finish the entries that they have started, and then end.</summary>
    public void Complete() => _ready.Writer.TryComplete();

    /// <summary>Runs the workers until <see cref="Complete"/> is called.</summary>
    /// <param name="stopping">A token that, when cancelled, stops the workers from taking more entries. These entries stay in
    /// flight.</param>
    /// <param name="drained">A token that cancels the running handlers.</param>
    public Task RunAsync(CancellationToken stopping, CancellationToken drained)
        => Task.WhenAll(Enumerable.Range(0, group.Options.MaxConcurrency).Select(_ => WorkAsync(stopping, drained)));

    private async Task WorkAsync(CancellationToken stopping, CancellationToken drained)
    {
        // Unlike Task.Yield, this also leaves the synchronization context of the caller.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        await foreach (var entry in _ready.Reader.ReadAllAsync(CancellationToken.None).ConfigureAwait(false))
        {
            InFlightEntry? next = entry;
            while (next is not null && !stopping.IsCancellationRequested)
            {
                var waiting = group.Handlers.WaitAsync(stopping);
                await waiting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (!waiting.IsCompletedSuccessfully)
                {
                    break;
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
                await acknowledger.AddAsync(entry).ConfigureAwait(false);
                return Next(entry);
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
