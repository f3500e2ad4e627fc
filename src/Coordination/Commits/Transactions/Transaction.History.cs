namespace AspireRedis.Coordination;

// Updates event-sourced records and their histories.
internal sealed partial class Transaction
{
    public async Task<long> AppendAsync<T>(string id, object message, long? expectedVersion = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(message);
        var type = store.Records.Of<T>();
        var fold = RecordFold.Of(type);
        var key = type.KeyOf(id);
        var earlier = await ReadReplayedAsync(type, id).ConfigureAwait(false);

        // Concurrent appends must see each other, so nothing is awaited from here on.
        lock (_lock)
        {
            var own = RecordWrites.GetValueOrDefault(key);
            if (own is { Json: null })
            {
                throw new InvalidOperationException(
                    $"This transaction deletes '{key}'. Begin its new history in another transaction.");
            }

            var version = own?.HistoryVersion ?? CountEvents(key, earlier);
            if (expectedVersion is { } expected && expected != version)
            {
                throw new VersionConflictException(expected, version);
            }

            var state = own is null ? type.Read<object>(key, earlier) : type.Schema.Deserialize(own.Json);
            var eventType = EventTypeOf(message);

            // The fold must get the same event as in a later replay.
            var json = type.Serialize(fold.Apply(state, eventType.RoundTrip(message), store.Events));
            var fields = PublishEntry(eventType, message, headers: null, eventId: null);

            version++;
            Write(RecordFold.AddressOf(type, id, version), RecordFold.Encode(fields), timeToLive: null);
            WriteRecord(new RecordWrite(type, id, json, TimeToLive: null) { HistoryVersion = version });
            return version;
        }
    }

    public async Task<long> GetVersionAsync<T>(string id)
        where T : class
    {
        var type = store.Records.Of<T>();
        var key = type.KeyOf(id);
        RecordFold.Of(type);
        var earlier = await ReadRecordAsync(type, key).ConfigureAwait(false);
        lock (_lock)
        {
            return RecordWrites.GetValueOrDefault(key)?.HistoryVersion ?? CountEvents(key, earlier);
        }
    }

    /// <summary>Returns a stored record, after replaying its history if another version has computed it.</summary>
    public async Task<StoredRecord?> ReadReplayedAsync(RecordType type, string id)
    {
        var stored = await ReadRecordAsync(type, type.KeyOf(id)).ConfigureAwait(false);
        return await ReplayIfNeededAsync(type, id, stored).ConfigureAwait(false);
    }

    private static long CountEvents(string key, StoredRecord? record)
    {
        var count = Memberships.Of(record).Version;
        if (record is not null && count == 0)
        {
            throw new InvalidDataException(
                $"'{key}' was written without a history. Delete it, and then append its first event.");
        }

        return count;
    }

    /// <summary>Returns a record as computed by this instance's folds.</summary>
    private async ValueTask<StoredRecord?> ReplayIfNeededAsync(RecordType type, string id, StoredRecord? stored)
    {
        if (!type.NeedsReplay(stored))
        {
            return stored;
        }

        var count = CountEvents(type.KeyOf(id), stored);
        var fold = RecordFold.Of(type);
        var state = await fold.FoldAsync(type, id, count, store.Events, ReadEventAsync).ConfigureAwait(false);
        return new StoredRecord(type.Shape, type.Options.Version, stored.Memberships, type.Serialize(state!));
    }

    /// <summary>Reads an event of a history. Events never change, so the commit checks only those that are missing.</summary>
    private async Task<StoredValue> ReadEventAsync(string address)
    {
        var stored = await cache.GetAsync(address).ConfigureAwait(false);
        if (stored.Value is null)
        {
            // The record may come from a commit of this process that has not reached Redis yet.
            await ReadStoredAsync(address).ConfigureAwait(false);
        }

        return stored;
    }

    private async Task<StoredRecord?> ReadRecordAsync(RecordType type, string key)
    {
        lock (_lock)
        {
            Enter(key);
            commit.Records.Add(key);
        }

        var earlier = await ReadEarlierAsync(key).ConfigureAwait(false);
        await store.Storage.EnsureAsync(type.Layout, store: false, CancellationToken.None).ConfigureAwait(false);
        return earlier;
    }

    /// <summary>Deletes the history together with its record, and refuses any other change that has no event.</summary>
    private void CompleteHistory(RecordWrite write, long earlierVersion)
    {
        if (write.Json is null && (earlierVersion > 0 || write.Type.Options.Fold is not null))
        {
            Write(RecordFold.KeyOf(write.Type, write.Id), value: null, timeToLive: null);
        }
        else if (write.HistoryVersion == 0 && earlierVersion > 0)
        {
            throw new InvalidOperationException(
                $"'{write.Type.KeyOf(write.Id)}' has a history, so only AppendAsync may change it.");
        }
    }
}
