using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination;

/// <summary>Passes each message of a process to a <see cref="ProcessDelivery{T}"/>.</summary>
internal sealed class ProcessRoute<T>(EventType type, IServiceScopeFactory scopes, ProcessWriter writer) : EventRoute(type)
    where T : class
{
    public override async Task<DeliveryDecision> HandleAsync(Delivery delivery)
    {
        try
        {
            return await CallAsync(delivery, process => process.HandleAsync()).ConfigureAwait(false);
        }
        catch (StreamDecodeException e) when (e.UnknownFormat is not null)
        {
            // This instance lacks the step or cannot read the state, so the message waits for another instance.
            return new DeliveryDecision(EntryOutcome.Unreadable, Cause: e) { UnknownFormat = e.UnknownFormat };
        }
    }

    public override async Task<DeliveryDecision> GiveUpAsync(Delivery delivery)
    {
        if (!delivery.KeepsCrashing && delivery.Event is ProcessMessage { Command: ProcessCommand.Continue })
        {
            await CallAsync(delivery, process => process.GiveUpAsync()).ConfigureAwait(false);
        }

        return delivery.DeadLettered(delivery.Attempts);
    }

    public override bool CanHandle(EventFormat format)
    {
        if (format.Code.Length == 0)
        {
            return base.CanHandle(format);
        }

        return writer.Definition.HasCode(format.Code) && format.Version <= writer.State.Options.Version;
    }

    private Task<DeliveryDecision> CallAsync(Delivery delivery, Func<ProcessDelivery<T>, Task> callAsync)
        => delivery.CallAsync(scopes, scope => callAsync(new ProcessDelivery<T>(writer, delivery, scope)));
}
