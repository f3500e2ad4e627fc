using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>Reads and replays the events of one record.</summary>
/// <remarks>A history is a Redis hash with one field for each <see cref="EncodedEvent"/>, named after its version.</remarks>
internal sealed class RecordHistory(RecordType type, string id, EventTypes events, Func<string, Task<StoredValue>> readAsync)
{
    public const int EventsPerRead = 100;

    private readonly Dictionary<string, EventType> _eventTypes = RecordFold.Of(type).EventTypesIn(events);

    public static string KeyOf(RecordType type, string id) => $"{type.Name}:history:{type.TagOf(id)}:{id}";

    public static string AddressOf(RecordType type, string id, long version) => AddressIn(KeyOf(type, id), version);

    public static string AddressIn(string key, long version) => new HashField(key, version.ToString(CultureInfo.InvariantCulture)).Address;

    /// <summary>Returns whether a replay has failed because it met an event of an unknown type.</summary>
    public static bool IsUnknownEvent(InvalidDataException failure) => failure.InnerException is UnknownEventException;

    /// <summary>Returns a text that identifies an event together with all earlier ones; empty if the event is missing.</summary>
    /// <remarks>
    /// Each event is written once, with a random <see cref="StoredValue.Version"/>. A deletion or a failover that
    /// removes an event also removes all later ones.
    /// </remarks>
    public async Task<string> ReadStampAsync(long version)
    {
        var stored = await readAsync(AddressOf(type, id, version)).ConfigureAwait(false);
        return stored.Version;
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

    /// <summary>Continues a replay up to a version, and returns the resulting state; null if the version is 0.</summary>
    /// <exception cref="InvalidDataException">An event is missing, or this code cannot read or apply it.</exception>
    public async Task<object?> FoldAsync(Replay start, long last)
    {
        if (start.Failure is { } failure)
        {
            throw new InvalidDataException(failure.Message, failure.InnerException);
        }

        var state = start.State is null ? null : type.Schema.Deserialize(start.State);
        await foreach (var entry in ReadAsync(start.Count, last, isStrict: true).ConfigureAwait(false))
        {
            state = Apply(state, entry);
        }

        return state;
    }

    /// <summary>
    /// Reads the events after one version, up to and including another. They all belong to the same history. If
    /// <paramref name="isStrict"/> is true, an event with unknown properties counts as unreadable.
    /// </summary>
    /// <exception cref="InvalidDataException">An event is missing or cannot be read, or the history was replaced.</exception>
    public async IAsyncEnumerable<HistoryEntry> ReadAsync(long after, long last, bool isStrict)
    {
        if (after >= last)
        {
            yield break;
        }

        var stamp = await ReadStampAsync(last).ConfigureAwait(false);
        var version = after;
        while (version < last)
        {
            var size = (int)Math.Min(EventsPerRead, last - version);
            var reads = Enumerable.Range(1, size)
                .Select(offset => readAsync(AddressOf(type, id, version + offset)));
            var page = await Task.WhenAll(reads).ConfigureAwait(false);
            if (await ReadStampAsync(last).ConfigureAwait(false) != stamp)
            {
                throw new InvalidDataException($"The history of '{type.KeyOf(id)}' was deleted while it was being read.");
            }

            foreach (var stored in page)
            {
                version++;
                yield return new EncodedEvent(type, id, version, stored).Decode(_eventTypes, isStrict);
            }
        }
    }

    private object Apply(object? state, HistoryEntry entry)
    {
        if (entry.Event is UnknownEvent unknown)
        {
            throw new InvalidDataException(
                $"Event {entry.Version} of '{type.KeyOf(id)}' cannot be applied, because this code has no fold for "
                + $"'{unknown.TypeName}'. Upgrade this instance, or declare the fold.",
                new UnknownEventException());
        }

        try
        {
            // When the events were appended, each fold got a state that was read from JSON.
            return type.Schema.RoundTrip(RecordFold.Of(type).Apply(state, entry.Event, events));
        }
        catch (Exception e)
        {
            throw new InvalidDataException(
                $"The fold of '{type.KeyOf(id)}' fails at event {entry.Version}. {e.Message}",
                e);
        }
    }

    private sealed class UnknownEventException() : Exception("The type of the event is unknown.");
}
