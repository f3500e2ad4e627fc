using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Applies the <see cref="InputLimits"/> to the calls that the application makes in one transaction.</summary>
/// <remarks>The library's own reads and writes do not count, so no limit can stop a migration, a projection or a relay.</remarks>
internal sealed class TransactionInput(Transaction tx)
{
    private HashSet<string>? _reads;
    private HashSet<string>? _measuredReads;
    private long _readBytes;
    private int _changes;
    private long _bytes;
    private bool? _hasChangedRecords;

    /// <summary>Gets or sets the key of the state that an extension commits for its own step; null in any other commit.</summary>
    public string? OwnStateKey { get; set; }

    private bool MayPassOnStoredData => (tx.Work ?? UnitOfWork.Current) is { HandlesStoredData: true };

    /// <summary>Returns true if the function has changed a record other than the one at <see cref="OwnStateKey"/>.</summary>
    /// <remarks>Each deferred change that writes a record must call this first. The answer then stays the same.</remarks>
    public bool HasChangedRecords()
    {
        lock (tx.Lock)
        {
            _hasChangedRecords ??= tx.Records.Writes.Keys.Any(key => key != OwnStateKey);
            return _hasChangedRecords.Value;
        }
    }

    /// <summary>Counts one change. If this throws, it counts nothing.</summary>
    public void AddChange(long bytes) => Add(changes: 1, bytes);

    /// <summary>Counts more bytes for a change that is already counted.</summary>
    public void AddBytes(long bytes) => Add(changes: 0, bytes);

    /// <summary>Counts the write of a record, in place of an earlier one in this transaction.</summary>
    public void AddWrite(RecordWrite write, RecordWrite? replaced)
    {
        // An append counts once, as its event.
        var isNewChange = write is { IsInput: true, HistoryVersion: 0 } && replaced is not { IsInput: true };
        Add(isNewChange ? 1 : 0, BytesOf(write) - BytesOf(replaced));
    }

    /// <summary>Counts the read of a record or of a unique value, unless the transaction has already read it.</summary>
    public void AddRead(string key)
    {
        lock (tx.Lock)
        {
            _reads ??= [];
            if (!_reads.Contains(key))
            {
                InputLimits.CheckTransaction(_changes, _bytes, _reads.Count + 1);
                _reads.Add(key);
            }
        }
    }

    /// <summary>Counts the size of a stored record once, if the application reads or changes it.</summary>
    public void AddReadBytes(string key, int bytes)
    {
        lock (tx.Lock)
        {
            var isInput = _reads?.Contains(key) == true || tx.Records.Writes.GetValueOrDefault(key) is { IsInput: true };
            if (bytes == 0 || !isInput || _measuredReads?.Contains(key) == true)
            {
                return;
            }

            // A record that is stored above its limit must remain readable.
            var total = _readBytes + Math.Min(bytes, InputLimits.MaxValueBytes);
            if (total > InputLimits.MaxReadBytes)
            {
                // Concurrent reads are already under way, and their values would otherwise fill the heap.
                tx.Cache.Remove(key);
                throw InputLimits.CreateReadBytesException();
            }

            _readBytes = total;
            _measuredReads ??= [];
            _measuredReads.Add(key);
        }
    }

    public void DiscardChanges()
    {
        lock (tx.Lock)
        {
            _changes = 0;
            _bytes = 0;
        }
    }

    /// <summary>Checks an event id or a timer key.</summary>
    public void CheckKey(string? key, string subject)
    {
        if (key is not null && !MayPassOnStoredData)
        {
            InputLimits.CheckKey(key, subject);
        }
    }

    /// <inheritdoc cref="OutgoingHeaders.Collect"/>
    public IReadOnlyDictionary<string, string>? CollectHeaders(IReadOnlyDictionary<string, string>? passed = null)
    {
        var headers = tx.Store.Headers.Collect(passed);
        if (headers is not null && !MayPassOnStoredData)
        {
            InputLimits.CheckHeaders(headers);
        }

        return headers;
    }

    private static long BytesOf(RecordWrite? write)
    {
        if (write is not { IsInput: true })
        {
            return 0;
        }

        // A record above its limit is refused later, unless it is already stored that large. It must then remain writable.
        var jsonBytes = write.Json?.Length ?? 0;
        return InputLimits.BytesOf(write.Key) + (jsonBytes > InputLimits.MaxValueBytes ? 0 : jsonBytes);
    }

    private void Add(int changes, long bytes)
    {
        lock (tx.Lock)
        {
            InputLimits.CheckTransaction(_changes + changes, _bytes + bytes, reads: 0);
            _changes += changes;
            _bytes += bytes;
        }
    }
}
