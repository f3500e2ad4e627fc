using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Finds the handler and the ordering key of an entry. Safe for concurrent use.</summary>
internal sealed class EventRoutes(EventRoute[] routes)
{
    private readonly RedisValue[] _eventNames = Array.ConvertAll(routes, route => StreamFields.Raw(route.EventName));

    public IEnumerable<EventRoute> All => routes;

    /// <summary>Returns the route for an entry's event type; null if the group has no handler for it.</summary>
    public EventRoute? Of(InFlightEntry entry) => Of(entry.Fields);

    /// <inheritdoc cref="Of(InFlightEntry)"/>
    public EventRoute? Of(NameValueEntry[] fields)
    {
        var name = StreamFields.Find(fields, StreamFields.RawEventType);
        if (name.IsNull)
        {
            // This library did not write the entry. The first route then explains why it cannot be read.
            return routes[0];
        }

        var index = Array.IndexOf(_eventNames, name);
        return index < 0 ? null : routes[index];
    }

    /// <summary>Returns the route of an entry that may join a batch; otherwise, null.</summary>
    /// <remarks>Only a first delivery may join one. Any other entry could be the cause of an earlier failure.</remarks>
    public EventRoute? BatchRouteOf(InFlightEntry entry)
    {
        if (!entry.IsLoaded || entry.WasInBatch || entry.KeyFailure is not null || entry.IsRepeated)
        {
            return null;
        }

        return Of(entry) is { IsBatched: true } route ? route : null;
    }

    /// <summary>Returns the ordering key of an entry; null if it has none. A failure makes the delivery fail later.</summary>
    public string? OrderingKeyOf(InFlightEntry entry)
    {
        entry.KeyFailure = null;
        if (Of(entry) is not { OrderingKeyOf: { } keyOf } route)
        {
            return null;
        }

        try
        {
            entry.Value ??= route.Decode(entry.Fields);
            return keyOf(entry.Value);
        }
        catch (Exception e)
        {
            entry.KeyFailure = e;
            return null;
        }
    }
}
