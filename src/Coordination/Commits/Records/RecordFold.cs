namespace AspireRedis.Coordination;

/// <summary>Applies events to the records of one type.</summary>
internal sealed class RecordFold
{
    public Dictionary<Type, Func<object?, object, object>> Starts { get; } = [];

    public Dictionary<Type, Func<object?, object, object>> Steps { get; } = [];

    public static RecordFold Of(RecordType type)
    {
        return type.Options.Fold
            ?? throw new InvalidOperationException(
                $"'{type.Name}' has no history. Declare StartsWith and Fold for it.");
    }

    /// <summary>Returns the event types that a history can contain, by name.</summary>
    /// <exception cref="InvalidOperationException">A stored event could not be read back, or has two functions.</exception>
    public Dictionary<string, EventType> EventTypesIn(EventTypes events)
    {
        ThrowIfUnionsOverlap(Starts, events);
        ThrowIfUnionsOverlap(Steps, events);
        return events.ByName(Starts.Keys.Concat(Steps.Keys));
    }

    /// <exception cref="InvalidOperationException">No function is declared for the event.</exception>
    public object Apply(object? state, object happened, EventTypes events)
    {
        var functions = state is null ? Starts : Steps;
        var actual = happened.GetType();
        if (FindDeclaredType(functions, actual, events) is { } declared)
        {
            var argument = Union.OfStruct(declared)?.Wrap(happened) ?? happened;
            return functions[declared](state, argument)
                ?? throw new InvalidOperationException($"The fold of {declared} has returned null.");
        }

        if (state is null)
        {
            throw new InvalidOperationException(
                $"The record does not exist, and its type declares no StartsWith for {actual}.");
        }

        throw new InvalidOperationException(
            $"The record already exists, and its type declares no Fold for {actual}.");
    }

    /// <summary>Selects the function for an event's own class, or else for its nearest base, or else for a union.</summary>
    private static Type? FindDeclaredType(Dictionary<Type, Func<object?, object, object>> functions, Type actual, EventTypes events)
    {
        if (functions.ContainsKey(actual))
        {
            return actual;
        }

        var candidates = Reflected.AncestorsOf(actual).Where(functions.ContainsKey).Concat(functions.Keys);
        return candidates.FirstOrDefault(declared => events.CasesOf(declared).Any(IsStoredAs));

        // A derived event that is stored under a name of its own could not be read back as its base type.
        bool IsStoredAs(Type type) => type.IsAssignableFrom(actual) && events.Of(type) == events.Of(actual);
    }

    private static void ThrowIfUnionsOverlap(Dictionary<Type, Func<object?, object, object>> functions, EventTypes events)
    {
        Dictionary<Type, Type> unionOf = [];
        foreach (var union in functions.Keys.Where(type => Union.OfStruct(type) is not null))
        {
            foreach (var one in events.CasesOf(union).Where(one => !functions.ContainsKey(one)))
            {
                if (!unionOf.TryAdd(one, union))
                {
                    throw new InvalidOperationException(
                        $"The unions {unionOf[one]} and {union} both have a function for {one.Name}, but only one can apply. "
                        + $"Declare a function for {one.Name} itself, or remove it from one union.");
                }
            }
        }
    }
}
