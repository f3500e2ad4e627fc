using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The result of <see cref="IConsumerGroups.EraseAsync"/>.</summary>
/// <param name="Count">The number of events that the call has deleted.</param>
/// <param name="Remaining">
/// The number of matching events that are still scheduled, unhandled or dead letters. Events that cannot be read also count.
/// </param>
public sealed record ErasedEvents(long Count, long Remaining)
{
    /// <summary>Gets the reason why Redis may still store data of events that do not count as remaining; null if there is none.</summary>
    public string? Obstacle { get; init; }

    /// <summary>
    /// Gets a value indicating whether the matching events are gone. Snapshots and rewrites of the append-only file
    /// that start from now on do not contain them.
    /// </summary>
    public bool IsComplete => Remaining == 0 && Obstacle is null;
}

/// <summary>Selects the events that an application wants to erase, and counts them.</summary>
internal sealed class ErasureSearch<TEvent>(EventType type, Func<TEvent, bool> predicate)
{
    /// <summary>Gets the number of events that match or cannot be read.</summary>
    public long Found { get; private set; }

    public bool Matches(IReadOnlyDictionary<string, string> fields)
    {
        return Matches([.. fields.Select(field => new NameValueEntry(field.Key, field.Value))]);
    }

    public bool Matches(NameValueEntry[] fields)
    {
        // Handlers also get the entries that another program has written without a type.
        var name = type.Stream.EventNameOf(fields);
        if (name is not null && name != type.Name)
        {
            return false;
        }

        try
        {
            if (type.Decode(fields) is TEvent found && predicate(found))
            {
                Found++;
                return true;
            }
        }
        catch (StreamDecodeException)
        {
            if (name is not null)
            {
                Found++;
            }
        }

        return false;
    }
}
