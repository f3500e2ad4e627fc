using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Reservations;
using Microsoft.Extensions.Options;

namespace AspireRedis.Inventory.Sales;

/// <summary>
/// Implements the consumer group <c>sales</c>, which counts the sold items of each product and removes the deadlines of their reservations.
/// </summary>
internal sealed class SalesProjection(
    DurableWriter writer, ProductKeys keys, IOptions<ReservationOptions> options) : IStreamHandler<OrderPlaced>
{
    private static readonly RedisScript s_count = RedisScript.Load<SalesProjection>("count-sales", repeatable: true);

    public async Task<HandlerResult> HandleAsync(StreamMessage<OrderPlaced> message, CancellationToken cancellationToken)
    {
        var order = message.Value;
        await Task.WhenAll(order.Lines.Select(line => writer.WriteBatchedAsync(s_count,
            [keys.Product(line.Sku), keys.Reservation(order.OrderId, line.Sku), keys.DeadlinesOf(line.Sku)],
            [line.Quantity, (long)options.Value.RetentionPeriod.TotalMilliseconds, ReservationStore.Member(order.OrderId, line.Sku)],
            options.Value.Durability, cancellationToken)));
        return HandlerResult.Handled;
    }
}
