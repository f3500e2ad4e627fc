using System.Collections.Concurrent;
using System.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>A record type whose histories a projection reads, and the functions for its events. Safe for concurrent use.</summary>
internal sealed class ProjectionSource
{
    private static readonly TimeSpan s_maxCallTime = TimeSpan.FromSeconds(5);

    // The time at which the running function of each record was called.
    private readonly ConcurrentDictionary<string, long> _calls = [];
    private readonly ConcurrentDictionary<string, bool> _skippedEvents = [];
    private readonly RecordType _rows;
    private readonly List<ProjectionRule> _rules;
    private readonly byte[] _emptyRow;

    /// <exception cref="InvalidOperationException">The type is a projection, or its folds lack one of the events.</exception>
    public ProjectionSource(RedisStore store, RecordType rows, ProjectedType declared)
    {
        _rows = rows;
        _rules = declared.Rules;
        _emptyRow = rows.Serialize(declared.EmptyRow);
        Type = store.Records.Of(declared.Type);
        if (Type.IsProjection)
        {
            throw new InvalidOperationException(
                $"The projection '{rows.Name}' projects '{Type.Name}', which has no history. Project the sources of that type instead.");
        }

        EventTypes = store.Events.ByName(_rules.Select(rule => rule.Event));
        var folded = Type.Options.Fold?.EventTypesIn(store.Events) ?? EventTypes;
        if (EventTypes.Values.Except(folded.Values).FirstOrDefault() is { } foreign)
        {
            throw new InvalidOperationException(
                $"The projection '{rows.Name}' expects {foreign.Type} from '{Type.Name}', which has no fold for that event.");
        }

        Changes = ChangeStream.EventTypeOf(Type, store.Events);
        Changes.Stream.IsHandled = true;

        var rules = _rules.Select(rule => Describe(rule, store.Events.Of(rule.Event))).Order(StringComparer.Ordinal);
        ChecksumText = string.Join(' ', rules.Prepend(Type.Name));
        Outline = [.. _rules.Select(rule => OutlineOf(rule, store))];
    }

    public RecordType Type { get; }

    /// <summary>Gets the event types that change rows, by name.</summary>
    public Dictionary<string, EventType> EventTypes { get; }

    /// <summary>Gets the type of the entries in the <see cref="ChangeStream"/>.</summary>
    public EventType Changes { get; }

    /// <summary>Gets this source's part of the <see cref="BuildState.Checksum"/>. It is a stored format.</summary>
    public string ChecksumText { get; }

    /// <summary>Gets a line for each rule, without the name of any class. It is a stored format.</summary>
    public string[] Outline { get; }

    public bool HasOwnRows => _rules.Exists(rule => rule.SharedRowId is null);

    public bool HasSharedRows => _rules.Exists(rule => rule.SharedRowId is not null);

    /// <summary>Returns the changes of rows that an event causes.</summary>
    /// <exception cref="InvalidDataException">A function of the application has thrown an exception, or hangs.</exception>
    public IEnumerable<RowChange> ChangesOf(string id, HistoryEntry entry)
    {
        foreach (var rule in _rules.Where(rule => rule.Event.IsInstanceOfType(entry.Event)))
        {
            var rowId = rule.SharedRowId is null ? id : Call(rule, id, () => rule.SharedRowId(id, entry));
            if (rowId is null)
            {
                continue;
            }

            yield return new RowChange(rowId, _rows.TagOf(rowId), entry.Version, Apply);

            object? Apply(object? row) => Call(rule, id, () => rule.Apply(row ?? _rows.Schema.Deserialize(_emptyRow), id, entry));
        }
    }

    /// <summary>Returns true, once for each type of event, if no fold in this service could reveal a misspelled name.</summary>
    public bool IsFirstUncheckedSkip(UnknownEvent skipped) => Type.Options.Fold is null && _skippedEvents.TryAdd(skipped.TypeName, true);

    private static string Describe(ProjectionRule rule, EventType type)
    {
        var subtype = rule.Event == type.Type ? "" : rule.Event.Name;
        var row = rule.SharedRowId is null ? "own" : "shared";
        return $"{type.Name}/{subtype}/{row}";
    }

    private string OutlineOf(ProjectionRule rule, RedisStore store)
    {
        var type = store.Events.Of(rule.Event);
        var root = store.Records.Json.GetTypeInfo(type.Type);
        var subtype = rule.Event == type.Type ? "" : $"<{JsonOutline.DiscriminatorsOf(rule.Event, root)}>";
        var row = rule.SharedRowId is null ? "own" : "shared";
        return $"the event {type.Name}{subtype} of {Type.Name} ({row} row)";
    }

    private T Call<T>(ProjectionRule rule, string id, Func<T> function)
    {
        // Nothing can end a function that hangs. Its record is blocked instead, so that it takes no further threads.
        var isTracked = _calls.TryAdd(id, Stopwatch.GetTimestamp());
        if (!isTracked && _calls.TryGetValue(id, out var start) && Stopwatch.GetElapsedTime(start) > s_maxCallTime)
        {
            throw new InvalidDataException($"A function has not returned within {s_maxCallTime.TotalSeconds} s.");
        }

        try
        {
            return function();
        }
        catch (Exception e)
        {
            throw new InvalidDataException($"The function for {rule.Event.Name} has thrown {e.GetType().Name}: {e.Message}", e);
        }
        finally
        {
            if (isTracked)
            {
                _calls.TryRemove(id, out _);
            }
        }
    }
}
