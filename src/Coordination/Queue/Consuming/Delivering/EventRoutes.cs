using StackExchange.Redis;

namespace AspireRedis.Coordination.Queue;

/// <summary>Decides what a group does with each entry of a stream. Safe for concurrent use.</summary>
internal sealed class EventRoutes(EventRoute[] routes, ConsumerGroupOptions options)
{
    private readonly RedisValue[] _eventNames = Array.ConvertAll(routes, route => StreamFields.Raw(route.Type.Name));

    public IEnumerable<EventRoute> All => routes;

    public bool HasFairnessKey { get; } = routes.Any(route => route.Type.HasFairnessKey);

    public bool HasBatches { get; } = routes.Any(route => route.IsBatched);

    /// <summary>Returns the route for an entry's event type; null if the group has no handler for it.</summary>
    public EventRoute? Of(NameValueEntry[] fields)
    {
        var name = StreamFields.Find(fields, StreamFields.RawEventType);
        if (name.IsNull)
        {
            // Without a declaration, the first route reads the entry, or explains why it cannot.
            var plain = routes[0].Type.Stream.PlainEventName;
            return plain is null ? routes[0] : Array.Find(routes, route => route.Type.Name == plain);
        }

        var index = Array.IndexOf(_eventNames, name);
        return index < 0 ? null : routes[index];
    }

    /// <summary>Returns the route to the event's batch handler; null if the event must be delivered by itself.</summary>
    /// <remarks>An event that was delivered before never joins a batch, because it could make the whole batch fail.</remarks>
    public EventRoute? BatchRouteOf(QueuedEvent queued)
    {
        if (!HasBatches || queued.IsRepeated || queued.IsDeleted)
        {
            return null;
        }

        return Of(queued.Fields) is { IsBatched: true } route ? route : null;
    }

    /// <summary>Returns true if the group skips a type for which it has no handler.</summary>
    public bool Skips(string eventName) => options.SkippedNames.Contains(eventName);

    /// <summary>Returns true if this instance can handle or skip the events of a format.</summary>
    public bool Knows(EventFormat format)
    {
        var route = Array.Find(routes, candidate => candidate.Type.Name == format.Type);
        return route is null ? Skips(format.Type) : route.Type.CanRead(format);
    }
}
