using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Reads and updates the indexes of the records in one transaction, as far as their catalogs allow it.</summary>
internal sealed class TransactionIndexes(Transaction tx)
{
    // The unique values that records take. They are checked last, so that two records can swap their values.
    private readonly List<(RecordWrite Write, Placement Place)> _claims = [];

    // The scores with which the records that the function has read are stored. Use it under the transaction's lock.
    private Dictionary<(string Key, string Index), double>? _storedScores;

    private string Partition => tx.Commit.Partition;

    /// <summary>Returns the id and the record that have a value in a unique index; null if there is none.</summary>
    public async Task<KeyValuePair<string, T>?> FindAsync<T>(RecordIndex<T> index, object? value, string? partitionKey)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(index);
        var type = tx.Store.Records.Of<T>();
        var declared = type.IndexOf(index.Declaration);
        var list = declared.GetListName(value, partitionKey, tx.Store.Records.Json);
        var tag = partitionKey is null ? type.Layout.Tags[0] : type.TagOf(partitionKey);
        tx.Input.AddRead(type.IndexKeyOf(list, tag));
        var preparing = type.Policy is IReadGuard guard ? guard.RequireReadyAsync(tx, type, tag) : StoreCatalogIfMissingAsync(type, tag);
        await preparing.ConfigureAwait(false);
        var catalog = await ReadCatalogAsync(type, tag).ConfigureAwait(false);
        catalog.ThrowIfIncomplete(declared);

        // The indexes do not contain the changes of this transaction yet.
        string? id = null;
        foreach (var write in tx.Records.CopyWrites().Where(write => write.Type == type))
        {
            var places = await FindPlacesAsync(write).ConfigureAwait(false);
            if (places.Exists(place => place.List == list))
            {
                id = write.Id;
                break;
            }
        }

        id ??= await FindHolderAsync(type, list).ConfigureAwait(false);
        if (id is null)
        {
            return null;
        }

        var record = await tx.GetAsync<T>(id).ConfigureAwait(false);
        return KeyValuePair.Create(id, record!);
    }

    /// <summary>
    /// Reads the <see cref="TypeCatalog"/>. A first run uses the cached copy, which is safe because the commit checks
    /// its version.
    /// </summary>
    public async ValueTask<TypeCatalog> ReadCatalogAsync(RecordType type, string tag)
    {
        // An instance that is configured with the wrong partitions would find no catalog, and assume that there are no records.
        await tx.Store.Storage.EnsureAsync(type.Layout, store: false).ConfigureAwait(false);

        // A catalog that was missing is read again, because a write has probably stored it since.
        var key = TypeCatalog.KeyOf(type, tag);
        if (type.Catalogs.TryGetValue(tag, out var cached) && cached.Value is not null)
        {
            tx.Assume(key, cached);
        }

        var stored = await tx.ReadStoredAsync(key).ConfigureAwait(false);
        type.Catalogs[tag] = stored;
        return new TypeCatalog(type, stored);
    }

    /// <summary>Remembers the scores of a record before the function can change its object, so that a write sends only new ones.</summary>
    public void NoteScores(RecordType type, string key, StoredRecord stored, object record)
    {
        // Other code may have stored other scores. A replayed state may also differ from the stored one.
        if (!type.IsCurrent(stored) || type.Options.Fold is not null)
        {
            return;
        }

        foreach (var index in type.Indexes)
        {
            if (index.TryScore(record) is not { } score)
            {
                continue;
            }

            lock (tx.Lock)
            {
                _storedScores ??= [];
                _storedScores[(key, index.Name)] = score;
            }
        }
    }

    /// <summary>Changes the index entries of a record, and returns the metadata to store with it.</summary>
    public async ValueTask<Memberships> UpdateAsync(RecordWrite write, StoredRecord? earlier)
    {
        // If the record was stored with this instance's declaration, no newer migration has reached it yet. That
        // migration will still see this write. A record lists its index entries, so even older code can delete it.
        var type = write.Type;
        var hasOwnShape = earlier is not null && type.IsCurrent(earlier);
        if (!hasOwnShape && write.Json is not null)
        {
            await CheckCatalogAsync(type).ConfigureAwait(false);
        }

        if (write.Json is not null)
        {
            tx.Store.Written.AddRecord(type);
        }

        var before = Memberships.Of(earlier);
        var lists = await UpdateListsAsync(write, before).ConfigureAwait(false);
        var expiresAt = await ExpiryOfAsync(write, earlier, before).ConfigureAwait(false);
        var after = Memberships.Create(lists, expiresAt, write.HistoryVersion);
        if (before.SweepNoteOf(write.Id) is { } oldNote)
        {
            tx.Index(type.SweepKeyOf(Partition), oldNote, score: null);
        }

        if (after.SweepNoteOf(write.Id) is { } note)
        {
            tx.Index(type.SweepKeyOf(Partition), note, expiresAt);
        }

        return after;
    }

    /// <summary>Writes the new entries of unique indexes. Call this after <see cref="UpdateAsync"/> for all records.</summary>
    public async ValueTask ClaimUniqueValuesAsync()
    {
        foreach (var (write, place) in _claims)
        {
            var holder = await FindHolderAsync(write.Type, place.List).ConfigureAwait(false);
            if (holder is not null && holder != write.Id)
            {
                var isOld = await WasInListAsync(write.Type, write.Id, place.List).ConfigureAwait(false)
                    && await WasInListAsync(write.Type, holder, place.List).ConfigureAwait(false);
                throw new DuplicateValueException(write.Type.Name, place.Index.Name, write.Id, holder) { ExistedBefore = isOld };
            }

            tx.Write(KeyOf(write.Type, place.List), Encoding.UTF8.GetBytes(write.Id));
        }
    }

    /// <summary>Returns the id of the record that has a unique value; null if there is none.</summary>
    public async Task<string?> FindHolderAsync(RecordType type, string list)
    {
        if (await tx.ReadAsync(KeyOf(type, list)).ConfigureAwait(false) is not { } entry)
        {
            return null;
        }

        var id = Encoding.UTF8.GetString(entry.Span);
        if (tx.Records.FindWrite(type.KeyOf(id)) is { } own)
        {
            return own.IsIn(list) ? id : null;
        }

        // The record with this value may have expired, and another record may have its id by now.
        var holder = await tx.Records.ReadAsync(type, id).ConfigureAwait(false);
        return Memberships.Of(holder).Contains(list) ? id : null;
    }

    public void RemoveEntry(RecordType type, string id, string list)
    {
        if (RecordIndex.IsUniqueList(list))
        {
            tx.Write(KeyOf(type, list), value: null);
            return;
        }

        tx.Index(KeyOf(type, list), id, score: null);
    }

    /// <exception cref="InvalidDataException">Neither the new nor the stored value can be indexed.</exception>
    private async ValueTask<List<Placement>> FindPlacesAsync(RecordWrite write)
    {
        try
        {
            return write.Places;
        }
        catch (Exception e)
        {
            if (await FindStoredPlacesAsync(write.Type, write.Id).ConfigureAwait(false) is null)
            {
                throw new InvalidDataException($"The record '{write.Key}' cannot be indexed. {e.Message}", e);
            }

            throw;
        }
    }

    private async Task<bool> WasInListAsync(RecordType type, string id, string list)
    {
        var places = await FindStoredPlacesAsync(type, id).ConfigureAwait(false) ?? [];
        return places.Exists(place => place.List == list);
    }

    /// <summary>Returns the index entries that a record's stored value needs: none if it is unreadable, null if an index throws.</summary>
    private async Task<List<Placement>?> FindStoredPlacesAsync(RecordType type, string id)
    {
        var stored = await tx.Records.ReadReplayedAsync(type, id).ConfigureAwait(false);
        try
        {
            var json = stored is null ? null : type.Serialize(type.Read(type.KeyOf(id), stored));
            return new RecordWrite(type, id, json).Places;
        }
        catch (Exception e)
        {
            return e is InvalidDataException ? [] : null;
        }
    }

    private string KeyOf(RecordType type, string list) => type.IndexKeyOf(list, Partition);

    /// <summary>Makes the unique indexes of an empty partition binding for all writers, before one of them answers a query.</summary>
    /// <remarks>This is a commit of its own, because the function may write nothing, or may not be allowed to.</remarks>
    private async Task StoreCatalogIfMissingAsync(RecordType type, string tag)
    {
        if (type.Catalogs.TryGetValue(tag, out var cached) && cached.Value is not null)
        {
            return;
        }

        var storage = tx.Store.Storage;
        var key = TypeCatalog.KeyOf(type, tag);
        for (var run = 0; ; run++)
        {
            var catalog = new TypeCatalog(type, await storage.ReadAsync(key, CancellationToken.None).ConfigureAwait(false));
            if (catalog.IsStored)
            {
                return;
            }

            var commit = new Commit { Kind = CommitKind.System, MayExceedMemory = true, EarlierRuns = run };
            commit.Reads[key] = catalog.Version;
            new Transaction(tx.Store, commit, new ReadCache(storage)).Write(key, catalog.AdvanceTo(ChangeStage.Used));
            await storage.EnsureAsync(type.Layout, store: true).ConfigureAwait(false);
            await storage.CommitAsync(commit).ConfigureAwait(false);
        }
    }

    /// <summary>Throws if a write would undo a migration. Otherwise, adds this code's declarations to the catalog.</summary>
    private async ValueTask CheckCatalogAsync(RecordType type)
    {
        var catalog = await ReadCatalogAsync(type, Partition).ConfigureAwait(false);
        catalog.ThrowIfWriterIsOutdated();
        if (catalog.IsChangedByWrite)
        {
            type.Catalogs[Partition] = tx.Write(TypeCatalog.KeyOf(type, Partition), catalog.AdvanceTo(ChangeStage.Used));
        }
    }

    /// <summary>Moves a record from its earlier lists to its new ones, and returns the new ones.</summary>
    private async ValueTask<string[]> UpdateListsAsync(RecordWrite write, Memberships before)
    {
        var type = write.Type;
        var places = await FindPlacesAsync(write).ConfigureAwait(false);
        if (!AreAllIn(places, before))
        {
            // Older code must not fill a removed index again.
            var catalog = await ReadCatalogAsync(type, Partition).ConfigureAwait(false);
            places = WithoutRemoved(places, catalog);
        }

        string[] lists = [.. places.Select(static place => place.List)];
        foreach (var list in before.Lists)
        {
            if (!lists.Contains(list))
            {
                RemoveEntry(type, write.Id, list);
            }
        }

        foreach (var place in places)
        {
            if (before.Contains(place.List) && KeepsScore(write, place))
            {
                continue;
            }

            if (place.Index.IsUnique)
            {
                _claims.Add((write, place));
                tx.Prefetch(KeyOf(type, place.List));
            }
            else
            {
                tx.Index(KeyOf(type, place.List), write.Id, place.Score);
            }
        }

        return lists;
    }

    private static bool AreAllIn(List<Placement> places, Memberships lists) => places.TrueForAll(place => lists.Contains(place.List));

    private static List<Placement> WithoutRemoved(List<Placement> places, TypeCatalog catalog)
        => places.FindAll(place => !catalog.IsRemoved(place.Index.Name));

    private bool KeepsScore(RecordWrite write, Placement place)
    {
        if (place.Index.OrderOf is null)
        {
            return true;
        }

        lock (tx.Lock)
        {
            return _storedScores?.TryGetValue((write.Key, place.Index.Name), out var stored) == true && stored == place.Score;
        }
    }

    private async ValueTask<long?> ExpiryOfAsync(RecordWrite write, StoredRecord? earlier, Memberships before)
    {
        if (write.Type.Options.Indexes.Count == 0)
        {
            return null;
        }

        var timeToLive = write.TimeToLive;
        if (timeToLive is null && earlier is not null)
        {
            if (before.HasLists || write.Type.IsCurrent(earlier))
            {
                return before.ExpiresAt;
            }

            // Code without indexes may have written the record, and does not store its expiry.
            timeToLive = await tx.Store.Storage.TimeToLiveAsync(write.Key).ConfigureAwait(false);
        }

        if (timeToLive is not { } time || time == Timeout.InfiniteTimeSpan)
        {
            return null;
        }

        return tx.Store.Clock.GetUtcNow().ToUnixTimeMilliseconds() + (long)Math.Ceiling(time.TotalMilliseconds);
    }
}
