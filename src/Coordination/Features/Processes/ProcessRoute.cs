using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination;

/// <summary>Passes each message of a process to a <see cref="ProcessDelivery{T}"/>.</summary>
internal sealed class ProcessRoute<T>(EventType type, IServiceScopeFactory scopes, ProcessWriter writer) : EventRoute(type)
    where T : class
{
    public override Task HandleAsync(Delivery delivery, CancellationToken cancellationToken)
        => CallAsync(delivery, process => process.HandleAsync(cancellationToken), cancellationToken);

    public override async Task<EntryOutcome> GiveUpAsync(Delivery delivery, CancellationToken cancellationToken)
    {
        if (!delivery.KeepsCrashing)
        {
            await CallAsync(delivery, process => process.GiveUpAsync(delivery.GiveUpReason!, cancellationToken), cancellationToken)
                .ConfigureAwait(false);
        }

        return EntryOutcome.DeadLettered;
    }

    public override bool CanHandle(EventFormat format) => base.CanHandle(format) || StepFormat.IsKnown(writer.Definition, format);

    private Task CallAsync(Delivery delivery, Func<ProcessDelivery<T>, Task> callAsync, CancellationToken cancellationToken)
        => delivery.CallAsync(scopes, scope => callAsync(new ProcessDelivery<T>(writer, delivery, scope)), cancellationToken);
}
