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
    /// <exception cref="InvalidOperationException">A stored event could not be read back.</exception>
    public Dictionary<string, EventType> EventTypesIn(EventTypes events) => events.ByName(Starts.Keys.Concat(Steps.Keys));

    /// <exception cref="InvalidOperationException">No function is declared for the event.</exception>
    public object Apply(object? state, object happened, EventTypes events)
    {
        var functions = state is null ? Starts : Steps;
        var actual = happened.GetType();

        // A derived event that is stored under a name of its own could not be read back as its base type.
        var declared = functions.ContainsKey(actual)
            ? actual
            : Reflected.AncestorsOf(actual).FirstOrDefault(type => functions.ContainsKey(type) && events.Of(type) == events.Of(actual));
        if (declared is not null)
        {
            return functions[declared](state, happened)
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
}
