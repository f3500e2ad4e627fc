using System.Globalization;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Reads and replays the events of one record.</summary>
/// <remarks>A history is a Redis hash with one field for each <see cref="EncodedEvent"/>, named after its version.</remarks>
/// <param name="type">The type of the record.</param>
/// <param name="id">The id of the record.</param>
/// <param name="events">The event types.</param>
/// <param name="readAsync">Reads versions from the hash at one moment. It returns the first ones that fit, and at least one.</param>
internal sealed class RecordHistory(RecordType type, string id, EventTypes events, Func<string, List<long>, Task<StoredValue[]>> readAsync)
{
    public const int EventsPerRead = 200;

    private readonly string _key = KeyOf(type, id);
    private readonly Dictionary<string, EventType> _eventTypes = RecordFold.Of(type).EventTypesIn(events);

    public static string KeyOf(RecordType type, string id) => $"{type.Name}:history:{type.TagOf(id)}:{id}";

    public static HashField AddressOf(RecordType type, string id, long version) => AddressIn(KeyOf(type, id), version);

    public static HashField AddressIn(string key, long version) => new(key, version.ToString(CultureInfo.InvariantCulture));

    /// <summary>Returns whether a replay has failed because it met an event of an unknown type.</summary>
    public static bool IsUnknownEvent(InvalidDataException failure) => failure.InnerException is UnknownEventException;

    /// <summary>Returns a text that identifies an event together with all earlier ones; empty if the event is missing.</summary>
    /// <remarks>
    /// Each event is written once, with a random <see cref="StoredValue.Version"/>. A deletion or a failover that
    /// removes an event also removes all later ones.
    /// </remarks>
    public async Task<string> ReadStampAsync(long version)
    {
        var stored = await readAsync(_key, [version]).ConfigureAwait(false);
        return stored[0].Version;
    }

    /// <summary>Returns whether this history, which has <paramref name="count"/> events, begins with those of a replay.</summary>
    public async Task<bool> BeginsWithAsync(Replay replay, long count)
    {
        if (replay.Count == 0)
        {
            return true;
        }

        return replay.Count <= count && replay.Stamp == await ReadStampAsync(replay.Count).ConfigureAwait(false);
    }

    /// <summary>Continues a replay up to a version, and returns the resulting state.</summary>
    /// <exception cref="InvalidDataException">An event is missing, or this code cannot read or apply it.</exception>
    public async Task<FoldedState> FoldAsync(Replay start, long last)
    {
        if (start.Failure is { } failure)
        {
            throw new InvalidDataException(failure.Message, failure.InnerException);
        }

        var state = start.State is null ? null : type.Schema.Deserialize(start.State);
        var ignored = start.IgnoredProperty;
        var unknown = new UnknownFields();
        await foreach (var page in ReadPagesAsync(start.Count, last).ConfigureAwait(false))
        {
            foreach (var encoded in page)
            {
                state = Apply(state, encoded.DecodeForFold(_eventTypes, unknown), encoded.Version, isLast: encoded.Version == last);
                if (ignored is null && unknown.First is not null)
                {
                    ignored = $"Event {encoded.Version} of '{type.KeyOf(id)}' cannot be read. {unknown.First}";
                }
            }
        }

        return new FoldedState(state, ignored);
    }

    /// <summary>Returns the state after a version; null if that is 0.</summary>
    /// <param name="version">The version.</param>
    /// <param name="readRecordAsync">Reads the stored record. It is needed only if an event has an unknown property.</param>
    /// <inheritdoc cref="FoldAsync" path="/exception"/>
    public async Task<object?> GetAtVersionAsync(long version, Func<Task<StoredRecord?>> readRecordAsync)
    {
        var folded = await FoldAsync(Replay.None, version).ConfigureAwait(false);
        if (folded.IgnoredProperty is null)
        {
            return folded.Value;
        }

        // Only the end of the history has a stored state to compare with.
        var stored = await readRecordAsync().ConfigureAwait(false) ?? throw CreateDeletionException();
        var soFar = new Replay(version, Stamp: "") { State = type.Serialize(folded.Value!), IgnoredProperty = folded.IgnoredProperty };
        var whole = await FoldAsync(soFar, Memberships.Of(stored).Version).ConfigureAwait(false);
        whole.ConfirmWith(type, stored);
        return folded.Value;
    }

    /// <summary>Reads the events up to and including a version. They all belong to the same history.</summary>
    /// <exception cref="InvalidDataException">An event is missing or cannot be read, or the history was replaced.</exception>
    public async IAsyncEnumerable<HistoryEntry> ReadAsync(long last)
    {
        await foreach (var page in ReadPagesAsync(after: 0, last).ConfigureAwait(false))
        {
            foreach (var encoded in page)
            {
                yield return encoded.Decode(_eventTypes);
            }
        }
    }

    private async IAsyncEnumerable<IEnumerable<EncodedEvent>> ReadPagesAsync(long after, long last)
    {
        var version = after;
        var reading = version < last ? ReadPageAsync(version, last, stamp: null) : null;
        while (reading is not null)
        {
            var page = await reading.ConfigureAwait(false);
            var first = version + 1;
            version += page.Length;

            // Redis reads the next page while the caller decodes this one.
            reading = version < last ? ReadPageAsync(version, last, page[^1].Version).Observed() : null;
            yield return page.Select((stored, offset) => new EncodedEvent(type, id, first + offset, stored));
        }
    }

    private async Task<StoredValue[]> ReadPageAsync(long after, long last, string? stamp)
    {
        var size = (int)Math.Min(EventsPerRead, last - after);
        var page = await readAsync(_key, [.. Enumerable.Range(1, size).Select(offset => after + offset)]).ConfigureAwait(false);

        // Each page is read at one moment, so it belongs to the earlier ones if their last event still exists.
        if (stamp is not null && await ReadStampAsync(after).ConfigureAwait(false) != stamp)
        {
            throw CreateDeletionException();
        }

        return page;
    }

    private InvalidDataException CreateDeletionException() => new($"The history of '{type.KeyOf(id)}' was deleted while it was being read.");

    private object Apply(object? state, object happened, long version, bool isLast)
    {
        if (happened is UnknownEvent unknown)
        {
            throw new InvalidDataException(
                $"Event {version} of '{type.KeyOf(id)}' cannot be applied, because this code has no fold for "
                + $"'{unknown.TypeName}'. Upgrade this instance, or declare the fold.",
                new UnknownEventException());
        }

        try
        {
            var next = RecordFold.Of(type).Apply(state, happened, events);

            // When the events were appended, each fold got a state that was read from JSON.
            return type.Schema.IsUnchangedByJson && !isLast ? next : type.Schema.RoundTrip(next);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            throw new InvalidDataException(
                $"The fold of '{type.KeyOf(id)}' fails at event {version}. {e.Message}",
                e);
        }
    }

    private sealed class UnknownEventException() : Exception("The type of the event is unknown.");
}
