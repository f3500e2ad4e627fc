using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Leads the events of one type to a consumer group's handler.</summary>
/// <param name="EventName">The name of the event type.</param>
/// <param name="Decode">Returns the event in an entry.</param>
/// <param name="OrderingKeyOf">Returns the ordering key of an event; null if the events are not ordered.</param>
/// <param name="HandleAsync">Calls the handler.</param>
/// <param name="GiveUpAsync">Calls the handler's <see cref="IGiveUpHandler{T}"/> with a reason; null if it has none.</param>
internal sealed record EventRoute(
    string EventName, Func<NameValueEntry[], object> Decode, Func<object, string?>? OrderingKeyOf,
    Func<Delivery, CancellationToken, Task> HandleAsync, Func<Delivery, string, CancellationToken, Task>? GiveUpAsync = null)
{
    /// <summary>Creates a route that resolves the handler from a new service scope for each delivery.</summary>
    public static EventRoute To<T, THandler>(EventType type, IServiceScopeFactory scopes)
        where T : class
        where THandler : IEventHandler<T>
    {
        return new(type.Name, type.Decode, type.OrderingKeyOf,
            (delivery, token) => RunAsync(delivery, handler => handler.HandleAsync((T)delivery.Event!, delivery.Context, token)),
            !typeof(THandler).IsAssignableTo(typeof(IGiveUpHandler<T>)) ? null : (delivery, reason, token) => RunAsync(
                delivery, handler => ((IGiveUpHandler<T>)handler).HandleGiveUpAsync((T)delivery.Event!, delivery.Context, reason, token)));

        async Task RunAsync(Delivery delivery, Func<THandler, Task> callAsync)
        {
            using var work = delivery.Enter();
            var scope = scopes.CreateAsyncScope();
            await using var disposal = scope.ConfigureAwait(false);
            await callAsync(scope.ServiceProvider.GetRequiredService<THandler>()).ConfigureAwait(false);
        }
    }
}
