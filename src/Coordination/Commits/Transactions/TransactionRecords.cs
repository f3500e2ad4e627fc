namespace AspireRedis.Coordination;

/// <summary>Reads the records of one transaction, and keeps their new values until its function has returned.</summary>
internal sealed class TransactionRecords(Transaction tx)
{
    // A transaction replays only a few events itself, and fewer if the state is large, because each event may serialize it.
    private const int MaxReplayedBytes = 4 * 1024 * 1024;
    private const int MinReplayedEvents = 10;
    private const int MaxReplayedEvents = 100;

    // The keys of the records that the function has read without their unknown properties.
    private HashSet<string>? _partlyRead;
    private HashSet<(RecordType Type, string Id)>? _longHistories;

    /// <summary>Gets the last change of each record, by key. Use it under the transaction's lock.</summary>
    public Dictionary<string, RecordWrite> Writes { get; } = [];

    /// <summary>Returns a record, including this transaction's own changes; null if it does not exist.</summary>
    /// <param name="id">The id of the record.</param>
    /// <param name="isWatched">true to add the object to the <see cref="WatchedObjects"/>.</param>
    public async Task<T?> GetAsync<T>(string id, bool isWatched)
        where T : class
    {
        var type = tx.Store.Records.Of<T>();
        var key = type.KeyOf(id);
        tx.Input.AddRead(key);
        var own = FindWrite(key);
        if (own is null && type.Policy is IReadGuard guard)
        {
            await guard.RequireReadyAsync(tx, type, tx.Commit.Partition).ConfigureAwait(false);
        }

        var stored = own is null ? await ReadKeyAsync(type, key).ConfigureAwait(false) : own.Record;
        if (own is null && type.NeedsReplay(stored))
        {
            stored = await ReadStateAsync(type, id).ConfigureAwait(false);
        }

        var record = type.Read<T>(key, stored);
        if (record is null)
        {
            return null;
        }

        if (own is null)
        {
            NoteRead(type, key, stored!, record);
        }

        if (isWatched)
        {
            tx.Watched.Add(record, type, key, own);
        }

        return record;
    }

    /// <summary>Returns a record as it was stored before this transaction; null if there was none.</summary>
    public ValueTask<StoredRecord?> ReadAsync(RecordType type, string id) => ReadKeyAsync(type, type.KeyOf(id));

    /// <summary>Returns a stored record, after replaying its history if other folds have computed it.</summary>
    /// <exception cref="InvalidDataException">This code cannot read or apply an event.</exception>
    public async Task<StoredRecord?> ReadReplayedAsync(RecordType type, string id)
    {
        var stored = await ReadAsync(type, id).ConfigureAwait(false);
        if (!type.NeedsReplay(stored))
        {
            return stored;
        }

        if (stored.Version == type.Options.Version)
        {
            tx.Store.WarnOfMissingProperty(type);
        }

        var state = await ReplayAsync(type, id, stored).ConfigureAwait(false);
        return new StoredRecord(type.Shape, type.Options.Version, stored.Memberships, type.Serialize(state));
    }

    /// <summary>
    /// Does the same as <see cref="ReadReplayedAsync"/>, but may return the state that newer code has computed from an
    /// unknown type of event. So no write may build on the result.
    /// </summary>
    public async Task<StoredRecord?> ReadStateAsync(RecordType type, string id)
    {
        try
        {
            return await ReadReplayedAsync(type, id).ConfigureAwait(false);
        }
        catch (InvalidDataException e) when (RecordHistory.IsUnknownEvent(e))
        {
            var stored = await ReadAsync(type, id).ConfigureAwait(false);
            if (stored is null || !type.IsNewerWithSameProperties(stored))
            {
                throw;
            }

            return stored with { Shape = type.Shape, Version = type.Options.Version };
        }
    }

    /// <summary>Returns the records whose histories must be replayed outside the transaction, before it runs again.</summary>
    public (RecordType Type, string Id)[] CopyLongHistories()
    {
        lock (tx.Lock)
        {
            return _longHistories is null ? [] : [.. _longHistories];
        }
    }

    /// <summary>Adds a write, and returns it as it is after combining it with an earlier one of the same record.</summary>
    public RecordWrite Write(RecordWrite write)
    {
        if (write.Json is not null)
        {
            write.Type.IsWriter = true;
        }

        // A migration only rewrites what the owners have stored, and a service that only reads may run it.
        if (write.IsInput || write.Type.Policy.ReadOnlyReason is not null)
        {
            tx.UseName(NameKind.Record, write.Type.NameWithoutVersion, write.Type.Layout, write.Type.OwnerClass);
        }

        lock (tx.Lock)
        {
            var before = FindWrite(write.Key);
            if (before is not null)
            {
                if (write.RequiresNoExpiry && before.TimeToLive > TimeSpan.Zero)
                {
                    throw RecordWrite.CreateExpiryException(write.Key);
                }

                write = write with
                {
                    TimeToLive = write.TimeToLive ?? before.TimeToLive,
                    IsReplacement = before.IsReplacement || before.Json is null,
                };
            }

            tx.Input.AddWrite(write, before);
            Writes[write.Key] = write;
            tx.Commit.Records.Add(write.Key);
            return write;
        }
    }

    /// <inheritdoc cref="IRedisTransaction.AppendAsync"/>
    public async Task<long> AppendAsync(RecordType type, string id, object message, long? expectedVersion, Task previous)
    {
        ArgumentNullException.ThrowIfNull(message);
        if (Union.OfStruct(message.GetType()) is { } union)
        {
            message = union.Unwrap(message) ?? throw new ArgumentException("The union holds no event.", nameof(message));
        }

        var fold = RecordFold.Of(type);
        var key = type.KeyOf(id);
        var earlier = await ReadReplayedAsync(type, id).ConfigureAwait(false);

        // Concurrent appends read together, but take effect in the order of their calls.
        await previous.ConfigureAwait(false);
        lock (tx.Lock)
        {
            tx.Use(key);
            var own = Writes.GetValueOrDefault(key);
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

            version++;
            var address = RecordHistory.AddressOf(type, id, version);
            var state = own?.NewerState ?? type.Read<object>(key, own?.Record ?? earlier);
            var eventType = tx.Store.Events.Of(message.GetType());

            // The fold must get the same event as in a later replay.
            var next = fold.Apply(state, eventType.RoundTrip(message), tx.Store.Events);
            var fields = tx.PublishEntry(eventType, message, tx.Input.CollectHeaders(), historyId: id);

            // The history stores the event a second time.
            tx.Input.AddBytes(StreamFields.BytesOf(fields));
            tx.Write(address, EncodedEvent.Encode(fields));
            if (own is not null && type.Schema.IsUnchangedByJson)
            {
                // If each append serialized a growing state, the cost would be quadratic.
                Writes[key] = own with { HistoryVersion = version, NewerState = next };
            }
            else
            {
                var json = type.Schema.SerializeChecked(next, out var restored);
                Write(new RecordWrite(type, id, json) { Restored = restored, HistoryVersion = version, IsInput = true });
            }

            return version;
        }
    }

    /// <inheritdoc cref="IRedisTransaction.GetVersionAsync{T}(RecordId)"/>
    public async Task<long> CountEventsAsync(RecordType type, string id)
    {
        RecordFold.Of(type);
        var key = type.KeyOf(id);
        tx.Input.AddRead(key);
        var earlier = await ReadAsync(type, id).ConfigureAwait(false);
        return FindWrite(key)?.HistoryVersion ?? CountEvents(key, earlier);
    }

    /// <summary>Returns this transaction's last change of a record; null if there is none.</summary>
    public RecordWrite? FindWrite(string key)
    {
        lock (tx.Lock)
        {
            tx.Use(key);
            return Writes.TryGetValue(key, out var write) ? WithNewestJson(write) : null;
        }
    }

    public RecordWrite[] CopyWrites()
    {
        lock (tx.Lock)
        {
            return Array.ConvertAll([.. Writes.Values], WithNewestJson);
        }
    }

    /// <summary>Combines each written record with the stored one, and adds the result to the commit.</summary>
    /// <exception cref="InvalidDataException">A write would lose a part of the stored record.</exception>
    public async ValueTask CompleteAsync()
    {
        var writes = CopyWrites();
        var histories = new TransactionHistories(tx);
        foreach (var write in writes)
        {
            ThrowIfMoved(write, writes);
            tx.Prefetch(write.Key);
            histories.Prefetch(write);
        }

        foreach (var write in writes)
        {
            await tx.Store.Storage.EnsureAsync(write.Type.Layout, store: true).ConfigureAwait(false);
            var earlier = await ReadKeyAsync(write.Type, write.Key).ConfigureAwait(false);
            var memberships = await tx.Indexes.UpdateAsync(write, earlier).ConfigureAwait(false);
            if (write.IsInput)
            {
                write.CheckLimits(earlier);
                tx.Input.AddBytes(write.CountIndexBytes());
            }

            await histories.CompleteAsync(write, Memberships.Of(earlier).Version).ConfigureAwait(false);

            var value = write.Type.Encode(write, earlier, memberships.Text);
            var timeToLive = write.TimeToLive == Timeout.InfiniteTimeSpan ? null : write.TimeToLive;
            tx.Write(write.Key, value, timeToLive, keepsTimeToLive: write.TimeToLive is null);
            if (write is { RequiresNoExpiry: true, TimeToLive: null } && write.Type.MayExpire(earlier))
            {
                tx.Commit.KeysWithoutExpiry.Add(write.Key);
            }
        }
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

    private RecordWrite WithNewestJson(RecordWrite write)
    {
        if (write.NewerState is not { } state)
        {
            return write;
        }

        var json = write.Type.Serialize(state);
        var current = new RecordWrite(write.Type, write.Id, json, write.TimeToLive, write.IsReplacement)
        {
            HistoryVersion = write.HistoryVersion,
            IsInput = write.IsInput,
        };
        tx.Input.AddWrite(current, write);
        Writes[write.Key] = current;
        return current;
    }

    private async ValueTask<StoredRecord?> ReadKeyAsync(RecordType type, string key)
    {
        lock (tx.Lock)
        {
            tx.Use(key);
            tx.Commit.Records.Add(key);
        }

        if (UnitOfWork.Current?.TakeRememberedRead(tx.Store.Storage, key) is { } remembered)
        {
            tx.Assume(key, remembered);
        }

        var stored = await tx.ReadStoredAsync(key).ConfigureAwait(false);
        tx.Input.AddReadBytes(key, stored.Value?.Length ?? 0);
        await tx.Store.Storage.EnsureAsync(type.Layout, store: false).ConfigureAwait(false);
        return StoredRecord.Parse(key, stored.Value);
    }

    private void NoteRead(RecordType type, string key, StoredRecord stored, object record)
    {
        tx.Indexes.NoteScores(type, key, stored, record);
        if (type.HasUnknownProperties(stored))
        {
            lock (tx.Lock)
            {
                _partlyRead ??= [];
                _partlyRead.Add(key);
            }
        }
    }

    private async Task<object> ReplayAsync(RecordType type, string id, StoredRecord stored)
    {
        var key = type.KeyOf(id);
        var count = CountEvents(key, stored);
        var history = new RecordHistory(type, id, tx.Store.Events, ReadEventsAsync);
        var start = tx.Replays?.GetValueOrDefault(key) ?? Replay.None;
        if (!await history.BeginsWithAsync(start, count).ConfigureAwait(false))
        {
            start = Replay.None;
        }

        var maxEvents = Math.Clamp(MaxReplayedBytes / (stored.Json.Length + 1), MinReplayedEvents, MaxReplayedEvents);
        if (start.Failure is not null || count - start.Count <= maxEvents)
        {
            var folded = await history.FoldAsync(start, count).ConfigureAwait(false);
            return folded.ConfirmWith(type, stored);
        }

        lock (tx.Lock)
        {
            _longHistories ??= [];
            _longHistories.Add((type, id));
        }

        throw new InvalidOperationException(
            $"The long history of '{key}' must be replayed first. The transaction's function then runs again.");
    }

    private async Task<StoredValue[]> ReadEventsAsync(string key, List<long> versions)
    {
        var page = await tx.Store.Storage.ReadFieldsAsync(key, versions, CancellationToken.None).ConfigureAwait(false);
        for (var position = 0; position < page.Length; position++)
        {
            // The cache has the events of this instance's commits that have not reached Redis yet.
            var address = RecordHistory.AddressIn(key, versions[position]);
            if (tx.Cache.Contains(address))
            {
                page[position] = await tx.Cache.GetAsync(address).ConfigureAwait(false);
            }
        }

        var missing = Array.FindIndex(page, stored => stored.Value is null);
        if (missing < 0)
        {
            return page;
        }

        // Events never change, so the commit checks only one that is missing.
        var checkedEvent = await tx.ReadStoredAsync(RecordHistory.AddressIn(key, versions[missing])).ConfigureAwait(false);
        return [.. page[..missing], checkedEvent];
    }

    /// <summary>Refuses to delete a record with unknown properties if the function may have copied it to another id.</summary>
    private void ThrowIfMoved(RecordWrite write, RecordWrite[] writes)
    {
        if (write.Json is not null || _partlyRead?.Contains(write.Key) != true)
        {
            return;
        }

        if (Array.Find(writes, other => other.Type == write.Type && other.Json is not null) is { } copy)
        {
            throw new InvalidDataException(
                $"Nothing was written. The transaction may move '{write.Key}' to '{copy.Key}', "
                + "which would lose properties that this code does not know. Upgrade this instance.");
        }
    }
}
