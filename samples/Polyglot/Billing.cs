using AspireRedis.Coordination;

namespace Polyglot;

#region event
[RedisName("order-placed")]
internal sealed record OrderPlaced(long OrderId, long UserId, decimal TotalCost);
#endregion

[RedisName("invoice-issued")]
internal sealed record InvoiceIssued(long OrderId, decimal Amount);

internal sealed class Billing(ILeaseProvider leases, ILogger<Billing> logger) : IEventHandler<OrderPlaced>
{
    public async Task HandleAsync(OrderPlaced message, EventContext context, CancellationToken cancellationToken)
    {
        // The storefront takes this lock with SET NX PX. The key is the name, followed by ":{default}".
        await using var lease = await leases.AcquireAsync($"user_lock:{message.UserId}", cancellationToken: cancellationToken);
        logger.LogInformation("Billing user {UserId} for order {OrderId}.", message.UserId, message.OrderId);

        var invoice = new InvoiceIssued(message.OrderId, message.TotalCost);
        await context.CommitAsync(tx => tx.Publish(invoice), cancellationToken);
    }
}
