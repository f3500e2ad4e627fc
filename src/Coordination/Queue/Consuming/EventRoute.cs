using System.Data.Common;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Queue;

/// <summary>Routes the events of one type to a consumer group's handler.</summary>
/// <param name="Type">The event type.</param>
/// <param name="HandleAsync">Calls the handler.</param>
/// <param name="GiveUpAsync">Calls the handler's <see cref="IGiveUpHandler{T}"/> with a reason; null if it has none.</param>
internal sealed record EventRoute(
    EventType Type,
    Func<Delivery, CancellationToken, Task> HandleAsync,
    Func<Delivery, string, CancellationToken, Task>? GiveUpAsync = null)
{
    /// <summary>Gets the function that calls an <see cref="IBatchHandler{T}"/>; null if the handler takes single events.</summary>
    public Func<BatchDelivery, CancellationToken, Task>? HandleBatchAsync { get; private init; }

    /// <summary>Gets a function that returns true if this instance has the <see cref="EventFormat.MissingCode"/>.</summary>
    public Func<EventFormat, bool> HasCode { get; init; } = _ => false;

    /// <summary>Gets the handler's own history of attempts; null if it has none.</summary>
    public IAttemptRecorder? Recorder { get; init; }

    public bool IsBatched => HandleBatchAsync is not null;

    /// <summary>Creates a route that resolves the handler from a new service scope for each delivery.</summary>
    public static EventRoute To<T, THandler>(EventType type, IServiceScopeFactory scopes)
        where T : class
        where THandler : IEventHandler<T>
    {
        return new(type, HandleAsync, GiveUpOf<T, THandler>(scopes));

        Task HandleAsync(Delivery delivery, CancellationToken token)
        {
            return RunAsync<THandler>(
                scopes, delivery, handler => handler.HandleAsync((T)delivery.Event!, delivery.Context, token));
        }
    }

    /// <summary>Creates a route to a batch handler, which gets a single delivery as a batch of one.</summary>
    public static EventRoute ToBatches<T, THandler>(EventType type, IServiceScopeFactory scopes)
        where T : class
        where THandler : IBatchHandler<T>
    {
        return new(type, HandleOneAsync, GiveUpOf<T, THandler>(scopes))
        {
            HandleBatchAsync = HandleAsync,
        };

        Task HandleOneAsync(Delivery delivery, CancellationToken token)
            => HandleAsync(new BatchDelivery([delivery]), token);

        Task HandleAsync(BatchDelivery batch, CancellationToken token)
            => RunAsync<THandler>(scopes, batch.First, handler => handler.HandleAsync(new EventBatch<T>(batch), token));
    }

    private static Func<Delivery, string, CancellationToken, Task>? GiveUpOf<T, THandler>(IServiceScopeFactory scopes)
        where T : class
        where THandler : notnull
    {
        if (!typeof(THandler).IsAssignableTo(typeof(IGiveUpHandler<T>)))
        {
            return null;
        }

        return GiveUpAsync;

        async Task GiveUpAsync(Delivery delivery, string reason, CancellationToken token)
        {
            if (await IsHandledInSqlAsync(scopes, delivery, token).ConfigureAwait(false))
            {
                return;
            }

            var message = (T)delivery.Event!;
            await RunAsync<THandler>(scopes, delivery, CallAsync).ConfigureAwait(false);

            Task CallAsync(THandler handler)
                => ((IGiveUpHandler<T>)handler).HandleGiveUpAsync(message, delivery.Context, reason, token);
        }
    }

    /// <summary>
    /// Returns true if a SQL inbox has recorded the event as handled. Redis has no record of such a commit.
    /// </summary>
    private static async Task<bool> IsHandledInSqlAsync(
        IServiceScopeFactory scopes,
        Delivery delivery,
        CancellationToken cancellationToken)
    {
        using var scope = scopes.CreateScope();
        foreach (var outbox in scope.ServiceProvider.GetServices<IOutbox>())
        {
            if (await outbox.HasHandledAsync(delivery.Mark.DeliveryId, cancellationToken).ConfigureAwait(false))
            {
                return true;
            }
        }

        return false;
    }

    public static async Task RunAsync<THandler>(
        IServiceScopeFactory scopes,
        Delivery delivery,
        Func<THandler, Task> callAsync)
        where THandler : notnull
    {
        delivery.Enter();
        var scope = scopes.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        try
        {
            await delivery.RunAsync(() => callAsync(scope.ServiceProvider.GetRequiredService<THandler>()))
                .ConfigureAwait(false);
            delivery.CommitFailure?.Throw();
        }
        catch (Exception e) when (IsDatabaseError(e))
        {
            // During an outage of the database, this throws an exception that does not count as a failure of the event.
            await IsHandledInSqlAsync(scopes, delivery, delivery.HandlerToken).ConfigureAwait(false);
            throw;
        }

        static bool IsDatabaseError(Exception? e) => e is DbException || (e is not null && IsDatabaseError(e.InnerException));
    }
}
