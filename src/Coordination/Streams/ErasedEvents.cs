using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The result of <see cref="IConsumerGroups.EraseAsync"/>.</summary>
/// <param name="Count">The number of events that the call has deleted.</param>
/// <param name="Remaining">
/// The number of matching events that are still scheduled, unhandled or dead letters. Events that cannot be read also count.
/// </param>
public sealed record ErasedEvents(long Count, long Remaining);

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
        try
        {
            var isOfType = StreamFields.Find(fields, StreamFields.RawEventType) == type.Name;
            if (isOfType && type.Decode(fields) is TEvent found && predicate(found))
            {
                Found++;
                return true;
            }
        }
        catch (StreamDecodeException)
        {
            Found++;
        }

        return false;
    }
}
