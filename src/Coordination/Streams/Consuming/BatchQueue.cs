using System.Diagnostics.CodeAnalysis;
using System.Threading.Channels;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// The entries that wait for a batch handler. Each is the first unfinished entry of its ordering key. Only one worker
/// takes entries.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "A semaphore whose AvailableWaitHandle is never used has nothing to dispose.")]
internal sealed class BatchQueue(int capacity)
{
    private readonly Channel<(InFlightEntry Entry, bool UsesRoom)> _entries
        = Channel.CreateUnbounded<(InFlightEntry, bool)>();
    private readonly SemaphoreSlim _room = new(capacity);

    /// <summary>Adds an entry from the reader. Waits while a whole batch is already queued.</summary>
    public async ValueTask AddAsync(InFlightEntry entry, CancellationToken cancellationToken)
    {
        await _room.WaitAsync(cancellationToken).ConfigureAwait(false);
        _entries.Writer.TryWrite((entry, true));
    }

    /// <summary>
    /// Adds an entry that was waiting behind another with its ordering key. This never waits, because the caller may be
    /// the worker that makes room.
    /// </summary>
    public void AddParked(InFlightEntry entry) => _entries.Writer.TryWrite((entry, false));

    public void Complete() => _entries.Writer.TryComplete();

    /// <summary>Waits for an entry. Returns false if the queue is complete and empty.</summary>
    public ValueTask<bool> WaitAsync() => _entries.Reader.WaitToReadAsync();

    /// <summary>Returns the next entry; null if there is none.</summary>
    public InFlightEntry? Take()
    {
        if (_entries.Reader.TryRead(out var item) && item.UsesRoom)
        {
            _room.Release();
        }

        return item.Entry;
    }
}
