using System.Text;

namespace AspireRedis.Coordination;

// Updates the indexes of the records that a transaction writes.
internal sealed partial class Transaction
{
    // The unique values that records take. They are checked last, so that two records can swap their values.
    private List<(RecordType Type, string Id, Placement Place)>? _claims;

    public async Task<KeyValuePair<string, T>?> FindAsync<T>(string index, object value, string? partitionKey = null)
        where T : class
    {
        var type = store.Records.Of<T>();
        var declared = type.IndexOf(index, isUnique: true);
        if (declared.IsPerPartitionKey == (partitionKey is null))
        {
            throw new ArgumentException(
                "Pass a partition key if, and only if, the index is UniquePerPartitionKey.",
                nameof(partitionKey));
        }

        var list = declared.GetListName(value, partitionKey, store.Records.Json);
        var tag = partitionKey is null ? type.Layout.Tags[0] : type.TagOf(partitionKey);
        var catalog = await ReadCatalogAsync(type, tag).ConfigureAwait(false);
        catalog.ThrowIfIncomplete(declared);

        if (await FindHolderAsync(type, tag, list).ConfigureAwait(false) is not { } id)
        {
            return null;
        }

        var record = await GetAsync<T>(id).ConfigureAwait(false);
        return KeyValuePair.Create(id, record!);
    }

    /// <summary>
    /// Reads the <see cref="TypeCatalog"/>. A first run uses the cached copy, which is safe because the commit checks
    /// its version.
    /// </summary>
    public async ValueTask<TypeCatalog> ReadCatalogAsync(RecordType type, string tag)
    {
        // Until a catalog is stored, the stored layout takes its place.
        await store.Storage.EnsureAsync(type.Layout, store: false, CancellationToken.None).ConfigureAwait(false);

        var key = TypeCatalog.KeyOf(type, tag);
        if (commit.IsFirstRun && cache.Find(key) is null && type.Catalogs.TryGetValue(tag, out var stored))
        {
            // The copy may be outdated, so the commit must check it even if nothing else was read.
            commit.MayHaveUncommittedReads = true;
            cache.Set(key, stored);
        }
        else
        {
            stored = await cache.GetAsync(key).ConfigureAwait(false);
            type.Catalogs[tag] = stored;
        }

        lock (_lock)
        {
            Enter(key);
            commit.Reads.TryAdd(key, stored.Version);
        }

        return new TypeCatalog(type, stored);
    }

    /// <summary>
    /// Removes the index entries of an expired record, unless a new record with the same id needs them. The note comes
    /// from <see cref="Memberships.SweepNoteOf"/>.
    /// </summary>
    public async Task SweepAsync(RecordType type, string note, DateTimeOffset now)
    {
        var parts = note.Split('\n', 2);
        var id = parts[1];
        var tag = type.TagOf(id);
        var record = await ReadEarlierAsync(type.KeyOf(id)).ConfigureAwait(false);
        var current = Memberships.Of(record);
        foreach (var list in parts[0].Split(' ').Except(current.Lists))
        {
            if (!RecordIndex.IsUniqueList(list) || await ReadHolderAsync(type, tag, list).ConfigureAwait(false) == id)
            {
                Leave(type, id, list);
            }
        }

        // The record may still exist, because Redis has its own clock.
        double? nextSweep = null;
        if (current.SweepNoteOf(id) == note)
        {
            var soon = now.AddSeconds(10).ToUnixTimeMilliseconds();
            nextSweep = Math.Max(soon, current.ExpiresAt!.Value);
        }

        Index(type.SweepKeyOf(tag), note, nextSweep);
    }

    /// <summary>Returns the id of the record that has a unique value; null if there is none.</summary>
    private async Task<string?> FindHolderAsync(RecordType type, string tag, string list)
    {
        // The indexes do not contain the changes of this transaction yet.
        RecordWrite[] own;
        lock (_lock)
        {
            own = [.. RecordWrites.Values.Where(write => write.Type == type)];
        }

        foreach (var write in own)
        {
            if (PlacesOf(write).Exists(place => place.List == list))
            {
                return write.Id;
            }
        }

        var id = await ReadHolderAsync(type, tag, list).ConfigureAwait(false);
        if (id is null || Array.Exists(own, write => write.Id == id))
        {
            return null;
        }

        // The record with this value may have expired, and another record may have its id by now.
        var holder = await ReadEarlierAsync(type.KeyOf(id)).ConfigureAwait(false);
        return Memberships.Of(holder).Lists.Contains(list) ? id : null;
    }

    /// <summary>Throws if a write would undo a migration. Otherwise, notes in the catalog which changes the write uses.</summary>
    private async ValueTask CheckCatalogAsync(RecordWrite write)
    {
        // A record stores a list of its index entries, so even older code can delete it.
        if (write.Json is null)
        {
            return;
        }

        var type = write.Type;
        var tag = type.TagOf(write.Id);
        var key = TypeCatalog.KeyOf(type, tag);
        await store.Storage.EnsureAsync(type.Layout, store: true, CancellationToken.None).ConfigureAwait(false);

        var hasNoChanges = type.Changes.Count == 0 && type.Layout.FirstChanges.Length == 0;
        if (commit.IsFirstRun && hasNoChanges && type.Catalogs.GetValueOrDefault(tag).Value is null)
        {
            commit.AbsentWithLock[RecordType.LockOf(type.KeyOf(write.Id))] = key;
            return;
        }

        var catalog = await ReadCatalogAsync(type, tag).ConfigureAwait(false);
        catalog.ThrowIfWriterIsOutdated();
        if (catalog.ChangesBefore(ChangeStage.Used).Any())
        {
            Write(key, catalog.AdvanceTo(ChangeStage.Used), timeToLive: null);
        }
    }

    /// <summary>Changes the indexes and the history of a record, and returns the text to store with it.</summary>
    private async ValueTask<string> UpdateMembershipsAsync(string key, RecordWrite write, StoredRecord? earlier)
    {
        var type = write.Type;

        // If the record was stored with this instance's declaration, no newer migration has reached it yet. That
        // migration will still see this write, so the catalog needs no check.
        var hasOwnShape = earlier is not null && type.IsCurrent(earlier);
        if (!hasOwnShape)
        {
            await CheckCatalogAsync(write).ConfigureAwait(false);
        }

        if (!type.Options.HasMemberships && string.IsNullOrEmpty(earlier?.Memberships))
        {
            return "";
        }

        var before = Memberships.Of(earlier);
        CompleteHistory(write, before.Version);
        var lists = await UpdateListsAsync(write, before.Lists).ConfigureAwait(false);

        long? expiresAt = null;
        if (write.Json is not null && type.Options.Indexes.Count > 0)
        {
            expiresAt = await ExpiryOfAsync(key, write, earlier, before).ConfigureAwait(false);
        }

        var after = new Memberships(lists, expiresAt, write.HistoryVersion);
        var sweepKey = type.SweepKeyOf(type.TagOf(write.Id));
        if (before.SweepNoteOf(write.Id) is { } oldNote)
        {
            Index(sweepKey, oldNote, score: null);
        }

        if (after.SweepNoteOf(write.Id) is { } note)
        {
            Index(sweepKey, note, expiresAt);
        }

        return after.ToString();
    }

    /// <summary>Moves a record from its earlier lists to its new ones, and returns the new ones.</summary>
    private async ValueTask<string[]> UpdateListsAsync(RecordWrite write, string[] earlierLists)
    {
        var type = write.Type;
        var places = PlacesOf(write);
        if (places.Exists(place => !earlierLists.Contains(place.List)))
        {
            // Older code must not fill a removed index again.
            var catalog = await ReadCatalogAsync(type, type.TagOf(write.Id)).ConfigureAwait(false);
            places = places.FindAll(place => !catalog.IsRemoved(place.Index.Name));
        }

        string[] lists = [.. places.Select(place => place.List)];
        foreach (var list in earlierLists.Except(lists))
        {
            Leave(type, write.Id, list);
        }

        foreach (var place in places)
        {
            if (place.Index.OrderOf is null && earlierLists.Contains(place.List))
            {
                continue;
            }

            if (place.Index.IsUnique)
            {
                _claims ??= [];
                _claims.Add((type, write.Id, place));
            }
            else
            {
                Index(type.IndexKeyOf(place.List, type.TagOf(write.Id)), write.Id, place.Score);
            }
        }

        return lists;
    }

    private async ValueTask<long?> ExpiryOfAsync(string key, RecordWrite write, StoredRecord? earlier, Memberships before)
    {
        var timeToLive = write.TimeToLive;
        if (timeToLive is null && earlier is not null)
        {
            if (before.Lists.Length > 0 || write.Type.IsCurrent(earlier))
            {
                return before.ExpiresAt;
            }

            // Code without indexes may have written the record, and does not store its expiry.
            timeToLive = await store.Storage.TimeToLiveAsync(key).ConfigureAwait(false);
        }

        if (timeToLive is not { } time || time == Timeout.InfiniteTimeSpan)
        {
            return null;
        }

        return store.Clock.GetUtcNow().ToUnixTimeMilliseconds() + (long)Math.Ceiling(time.TotalMilliseconds);
    }

    /// <summary>
    /// Writes the new entries of unique indexes. Call it after all records have their final <see cref="Memberships"/>.
    /// </summary>
    private async ValueTask ClaimUniqueValuesAsync()
    {
        if (_claims is null)
        {
            return;
        }

        foreach (var (type, _, place) in _claims)
        {
            Prefetch(type.IndexKeyOf(place.List, Partition!));
        }

        foreach (var (type, id, place) in _claims)
        {
            var holder = await ReadHolderAsync(type, Partition!, place.List).ConfigureAwait(false);
            if (holder is not null && holder != id)
            {
                var key = type.KeyOf(holder);
                var value = await ReadAsync(key).ConfigureAwait(false);
                var memberships = Memberships.Of(StoredRecord.Parse(key, value));
                if (memberships.Lists.Contains(place.List))
                {
                    throw new DuplicateValueException(type.Name, place.Index.Name, id, holder);
                }
            }

            Write(type.IndexKeyOf(place.List, Partition!), Encoding.UTF8.GetBytes(id), timeToLive: null);
        }
    }

    private async Task<string?> ReadHolderAsync(RecordType type, string tag, string list)
    {
        var value = await ReadAsync(type.IndexKeyOf(list, tag)).ConfigureAwait(false);
        return value is { } id ? Encoding.UTF8.GetString(id.Span) : null;
    }

    private List<Placement> PlacesOf(RecordWrite write)
    {
        if (write.Json is null || write.Type.Options.Indexes.Count == 0)
        {
            return [];
        }

        // Each FindAsync looks at all earlier writes, so their records are deserialized only once.
        write.Places ??= FindPlaces(write);
        return write.Places;
    }

    private List<Placement> FindPlaces(RecordWrite write)
    {
        var record = write.Type.Schema.Deserialize(write.Json);
        var places = write.Type.Options.Indexes.Values
            .Select(index => index.Place(record, write.Id, store.Records.Json));
        return [.. places.OfType<Placement>()];
    }

    private void Leave(RecordType type, string id, string list)
    {
        var key = type.IndexKeyOf(list, type.TagOf(id));
        if (RecordIndex.IsUniqueList(list))
        {
            Write(key, value: null, timeToLive: null);
            return;
        }

        Index(key, id, score: null);
    }
}
