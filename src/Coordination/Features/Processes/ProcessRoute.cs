using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Passes each message of a process to a <see cref="ProcessDelivery{T}"/>.</summary>
internal sealed class ProcessRoute<T>(EventType type, IServiceScopeFactory scopes, ProcessWriter writer, InboxSet inboxes, ILogger logger)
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

    private ProcessDelivery<T> Open(Delivery delivery) => new(new ProcessTurn(writer, delivery, inboxes), scopes, logger);
}
