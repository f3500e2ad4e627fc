using System.Text.Json.Nodes;

namespace AspireRedis.Coordination;

// Updates event-sourced records and their histories.
internal sealed partial class Transaction
{
    private bool _isFoldingAgain;

    public async Task<long> AppendAsync<T>(string id, object message, long? expectedVersion = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(message);
        var type = store.Records.Of<T>();
        var fold = RecordFold.Of(type);
        var key = type.KeyOf(id);
        var earlier = await ReadFoldedAsync(type, key).ConfigureAwait(false);

        // Concurrent appends must see each other, so nothing is awaited from here on.
        lock (_lock)
        {
            var own = RecordWrites.GetValueOrDefault(key);
            if (own is { Json: null })
            {
                throw new InvalidOperationException(
                    $"This transaction deletes '{key}'. Begin its new history in another transaction.");
            }

            var version = own?.HistoryVersion ?? Memberships.Of(earlier).Version;
            if (expectedVersion is { } expected && expected != version)
            {
                throw new VersionConflictException(expected, version);
            }

            var state = own is null ? type.Read<object>(key, earlier) : type.Schema.Deserialize(own.Json);
            var json = type.Serialize(fold.Apply(state, message));
            var fields = PublishEntry(EventTypeOf(message), message, headers: null, eventId: null);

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
        var earlier = await ReadFoldedAsync(type, key).ConfigureAwait(false);
        lock (_lock)
        {
            return RecordWrites.GetValueOrDefault(key)?.HistoryVersion ?? Memberships.Of(earlier).Version;
        }
    }

    /// <summary>Rebuilds a record by replaying its history. Returns false if that changes nothing.</summary>
    public async Task<bool> FoldAgainAsync(RecordType type, string id)
    {
        var key = type.KeyOf(id);
        if (await ReadFoldedAsync(type, key).ConfigureAwait(false) is not { } earlier)
        {
            return false;
        }

        if (earlier.Version > type.Options.Version)
        {
            throw new InvalidDataException(
                $"The record '{key}' has the newer version {earlier.Version}. Upgrade this instance.");
        }

        if (type.HasUnknownProperties(earlier))
        {
            throw new InvalidDataException(
                $"The record '{key}' has unknown properties. Upgrade this instance, or increase the Version.");
        }

        var fold = RecordFold.Of(type);
        var version = Memberships.Of(earlier).Version;
        var state = await fold.FoldAsync(type, id, version, store.Events, ReadEventAsync).ConfigureAwait(false);
        var json = type.Serialize(state!);
        if (earlier.Shape == type.Shape && earlier.Json.Span.SequenceEqual(json))
        {
            return false;
        }

        _isFoldingAgain = true;
        WriteRecord(new RecordWrite(type, id, json, TimeToLive: null, IsReplacement: true)
        {
            HistoryVersion = version,
        });

        // Some sets have another order in each process. If that counted as a change, a rewrite under load would never end.
        return earlier.Shape != type.Shape || !HaveSameValues(earlier.Json.Span, json);
    }

    private static bool HaveSameValues(ReadOnlySpan<byte> one, ReadOnlySpan<byte> other)
    {
        var first = JsonNode.Parse(one);
        var second = JsonNode.Parse(other);
        return JsonComparison.FindLoss(first, second) is null && JsonComparison.FindLoss(second, first) is null;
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

    private async Task<StoredRecord?> ReadFoldedAsync(RecordType type, string key)
    {
        lock (_lock)
        {
            Enter(key);
            commit.Records.Add(key);
        }

        var earlier = await ReadEarlierAsync(key).ConfigureAwait(false);
        await store.Storage.EnsureAsync(type.Layout, store: false, CancellationToken.None).ConfigureAwait(false);
        if (earlier is not null && Memberships.Of(earlier).Version == 0)
        {
            throw new InvalidDataException(
                $"'{key}' was written without a history. Delete it, and then append its first event.");
        }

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
