using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>A record type whose histories a projection reads, and the functions for its events. Safe for concurrent use.</summary>
internal sealed class ProjectionSource
{
    private readonly List<ProjectionRule> _rules;

    /// <exception cref="InvalidOperationException">The type is a projection, or the functions do not match its events.</exception>
    public ProjectionSource(RedisStore store, RecordType rows, ProjectedType declared, ILogger logger)
    {
        _rules = [.. declared.Rules.SelectMany(rule => SplitIntoCases(rule, store.Events))];
        Type = store.Records.Of(declared.Type);
        if (Type.Policy is RowPolicy)
        {
            throw new InvalidOperationException(
                $"The projection '{rows.Name}' projects '{Type.Name}', which has no history. Project the sources of that type instead.");
        }

        EventTypes = store.Events.ByName(_rules.Select(rule => rule.Event));
        FoldedEvents = Type.Options.Fold?.EventTypesIn(store.Events);
        if (FoldedEvents is not null && EventTypes.Values.Except(FoldedEvents.Values).FirstOrDefault() is { } foreign)
        {
            throw new InvalidOperationException(
                $"The projection '{rows.Name}' expects {foreign.Type} from '{Type.Name}', which has no fold for that event.");
        }

        ThrowIfDerivedEventIsMissed(store, rows);
        Functions = new RowFunctions(rows, declared with { Rules = _rules }, this, logger);
        Changes = ChangeStream.EventTypeOf(Type, store.Events);
        Changes.Stream.IsHandled = true;

        var rules = _rules.Select(rule => Describe(rule, store.Events.Of(rule.Event))).Order(StringComparer.Ordinal);
        ChecksumText = string.Join(' ', rules.Prepend(Type.Name));
        Outline = [.. _rules.Select(rule => OutlineOf(rule, store))];
    }

    public RecordType Type { get; }

    /// <summary>Gets the event types that change rows, by name.</summary>
    public Dictionary<string, EventType> EventTypes { get; }

    /// <summary>Gets the event types that have a fold, by name; null if this service does not declare the folds.</summary>
    public Dictionary<string, EventType>? FoldedEvents { get; }

    public RowFunctions Functions { get; }

    /// <summary>Gets the type of the entries in the <see cref="ChangeStream"/>.</summary>
    public EventType Changes { get; }

    /// <summary>Gets this source's part of the <see cref="BuildState.Checksum"/>. It is a stored format.</summary>
    public string ChecksumText { get; }

    /// <summary>Gets a line for each rule, without the name of any class. It is a stored format.</summary>
    public string[] Outline { get; }

    public bool HasOwnRows => _rules.Exists(rule => rule.HasOwnRow);

    public bool HasSharedRows => _rules.Exists(rule => !rule.HasOwnRow);

    /// <summary>Replaces a function for a union with the same function for each of its cases.</summary>
    private static IEnumerable<ProjectionRule> SplitIntoCases(ProjectionRule rule, EventTypes events)
    {
        var cases = events.CasesOf(rule.Event);
        var overlapping = cases.Where(one => cases.Any(other => other != one && other.IsAssignableFrom(one)));
        if (overlapping.FirstOrDefault() is { } derived)
        {
            throw new InvalidOperationException(
                $"The union {rule.Event} has both {derived.Name} and a base of it, so a projection would apply that event twice. "
                + "Remove one of these cases.");
        }

        return cases.Select(one => rule with { Event = one });
    }

    private static string Describe(ProjectionRule rule, EventType type)
    {
        var subtype = rule.Event == type.Type ? "" : rule.Event.Name;
        return $"{type.Name}/{subtype}/{rule.RowKind}";
    }

    private string OutlineOf(ProjectionRule rule, RedisStore store)
    {
        var type = store.Events.Of(rule.Event);
        var root = store.Records.Json.GetTypeInfo(type.Type);
        var subtype = rule.Event == type.Type ? "" : $"<{JsonOutline.DiscriminatorsOf(rule.Event, root)}>";
        return $"the event {type.Name}{subtype} of {Type.Name} ({rule.RowKind} row)";
    }

    /// <summary>Refuses a function for a base class if a derived event has a name of its own, which no function selects.</summary>
    private void ThrowIfDerivedEventIsMissed(RedisStore store, RecordType rows)
    {
        var selected = EventTypes.Values.Select(type => type.Type).ToHashSet();
        foreach (var rule in _rules.Where(rule => !rule.Event.IsSealed))
        {
            // Without the folds, any class of the application may be an event of this history.
            var possible = FoldedEvents?.Values.Select(type => type.Type)
                ?? Reflected.ClassesBeside(rule.Event, Type.Schema.Json.Type, rows.Schema.Json.Type);
            var derived = possible.Where(rule.Event.IsAssignableFrom);
            if (derived.FirstOrDefault(type => !selected.Contains(StoredJson.RootOf(type, store.Records.Json))) is { } missed)
            {
                throw new InvalidOperationException(
                    $"In the projection '{rows.Name}', the function for {rule.Event.Name} would never get the event {missed}. "
                    + $"Add On<{missed.Name}>, and increase the Version. Both functions then get that event.");
            }
        }
    }
}
