using System.Collections.Concurrent;

namespace AspireRedis.Coordination;

/// <summary>Lists the stored classes of this release, and the facts about their shapes. Safe for concurrent use.</summary>
internal sealed class StoredClasses(
    RedisStore store, RedisDeployment deployment, IEnumerable<HandlerRegistration> handlers, IEnumerable<Projection> projections)
{
    private readonly ConcurrentDictionary<(StoredKind Kind, object Type, bool IsWritten), Fact> _facts = new();

    private readonly ILookup<EventType, string> _groups = handlers
        .Where(handler => handler.Class is not null)
        .ToLookup(handler => store.Events.Of(handler.Event), handler => handler.Group);

    private ILookup<EventType, RecordType> Histories => field ??= ListHistories();

    private IEnumerable<RecordType> Records => store.Records.All.Where(type => type.Policy.HasCatalog);

    private IEnumerable<EventType> ReadEvents => _groups.Select(groups => groups.Key).Union(Histories.Select(types => types.Key));

    /// <summary>Gets the shapes that this instance has stored.</summary>
    public IEnumerable<Fact> WrittenFacts =>
    [
        .. store.Written.Records.Select(type => FactOf(StoredKind.Record, type, isWritten: true)),
        .. store.Written.Signals.Select(type => FactOf(StoredKind.Signal, type, isWritten: true)),
        .. store.Written.Events.Select(type => FactOf(type, isWritten: true)),
    ];

    /// <summary>Gets the shapes that this instance can read.</summary>
    public IEnumerable<Fact> ReadFacts =>
    [
        .. Records.Select(type => FactOf(type.IsAwaitedSignal ? StoredKind.Signal : StoredKind.Record, type, isWritten: false)),
        .. ReadEvents.Select(type => FactOf(type, isWritten: false)),
    ];

    /// <summary>Returns the events that the folds of a record type read.</summary>
    public IEnumerable<StoredClass> EventsOf(RecordType history)
        => history.Options.Fold?.EventTypesIn(store.Events).Values.Select(ClassOf) ?? [];

    /// <summary>Returns the class that stores or reads values in this release; null if there is none, or if several classes may.</summary>
    public StoredClass? Find(ValueName name, IEnumerable<string> formerClasses)
        => name.Kind == StoredKind.Event ? FindEvent(name, [.. formerClasses]) : FindRecord(name, formerClasses);

    private ClassOfRecords? FindRecord(ValueName name, IEnumerable<string> formerClasses)
    {
        var finder = new ClassFinder(store);
        if (finder.FindKnownRecord(name.Name) is { } known)
        {
            return new ClassOfRecords(name.Kind, known, store) { IsGuessed = !store.Records.IsDeclared(known) && !known.IsAwaitedSignal };
        }

        if (finder.GuessRecord(name.Name, formerClasses) is not { } guessed)
        {
            return null;
        }

        // The store does not learn of this type, so that a wrong guess reserves no name.
        var type = new RecordType(guessed, RecordDeclaration.DefaultOf(guessed), RecordPolicy.OfApplication, store.Records.Json);
        return new ClassOfRecords(name.Kind, type, store) { IsGuessed = true };
    }

    private ClassOfEvents? FindEvent(ValueName name, List<string> formerClasses)
    {
        var namesakes = store.Events.All.Union(ReadEvents).Where(type => type.Name == name.Name && !type.IsOfLibrary).ToList();
        var known = namesakes.Find(type => type.Stream.Name == name.Stream)
            ?? namesakes.Find(type => formerClasses.Contains(ClassName.Of(type.Type)));
        if (known is not null)
        {
            return ClassOf(known);
        }

        if (new ClassFinder(store).GuessEvent(name.Name, formerClasses) is not { } guessed)
        {
            return null;
        }

        var type = new EventType(guessed, new EventOptions(), new EventStream(name.Stream, partitions: null), store.Records.Json);
        return new ClassOfEvents(type, store, deployment) { IsGuessed = true };
    }

    private ClassOfEvents ClassOf(EventType type)
        => new(type, store, deployment) { Groups = [.. _groups[type].Distinct()], Histories = [.. Histories[type].Distinct()] };

    private Fact FactOf(StoredKind kind, RecordType type, bool isWritten)
        => _facts.GetOrAdd((kind, type, isWritten), _ => new ClassOfRecords(kind, type, store).ToFact(isWritten));

    private Fact FactOf(EventType type, bool isWritten)
        => _facts.GetOrAdd((StoredKind.Event, type, isWritten), _ => ClassOf(type).ToFact(isWritten));

    private ILookup<EventType, RecordType> ListHistories()
    {
        var folded = Records
            .Where(type => type.Options.Fold is not null)
            .SelectMany(type => type.Options.Fold!.EventTypesIn(store.Events).Values, (history, happened) => (happened, history));
        var projected = projections
            .SelectMany(projection => projection.Sources)
            .SelectMany(source => source.EventTypes.Values, (source, happened) => (happened, history: source.Type));
        return folded.Concat(projected).ToLookup(pair => pair.happened, pair => pair.history);
    }
}
