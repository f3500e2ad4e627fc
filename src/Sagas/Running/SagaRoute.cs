using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Passes each message of a saga to a <see cref="SagaDelivery{T}"/>.</summary>
internal sealed class SagaRoute<T>(EventType type, IServiceScopeFactory scopes, SagaWriter writer, InboxSet inboxes, ILogger logger)
    : EventRoute(type)
    where T : class
{
    public override async Task<DeliveryDecision> HandleAsync(Delivery delivery)
    {
        delivery.Enter();
        await Open(delivery).HandleAsync().ConfigureAwait(false);
        return delivery.Handled();
    }

    public override async Task<DeliveryDecision> GiveUpAsync(Delivery delivery)
    {
        if (!delivery.KeepsCrashing)
        {
            delivery.Enter();
            await Open(delivery).GiveUpAsync().ConfigureAwait(false);
        }

        return delivery.DeadLettered(delivery.Attempts);
    }

    private SagaDelivery<T> Open(Delivery delivery) => new(new SagaTurn(writer, delivery, inboxes), scopes, logger);
}
