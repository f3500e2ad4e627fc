using AspireRedis.Contracts;
using AspireRedis.Coordination;
using Microsoft.Extensions.Options;

namespace AspireRedis.Inventory.Reservations;

/// <summary>
/// Repeats a reminder until its reservation has ended. Items are thus freed even if an answer from Orders.Api is lost.
/// </summary>
internal sealed class Reminders(IRedisStore store, IOptions<ReservationOptions> options)
    : IEventHandler<ReservationOverdue>
{
    public Task HandleAsync(ReservationOverdue message, EventContext context, CancellationToken cancellationToken)
    {
        var id = ReservedItems.IdOf(message.Sku, message.OrderId);
        return store.TransactAsync(async tx =>
        {
            var items = await tx.GetAsync<ReservedItems>(id);
            if (items is { IsSold: false })
            {
                tx.Schedule(message, options.Value.UnplacedOrderTimeout, key: id);
            }
        }, new() { IsRepeatable = true }, cancellationToken);
    }
}
