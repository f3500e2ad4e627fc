using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

internal sealed class CancelUnpaidOrders(OrdersDb db) : IRecurringJob
{
    public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        => context.CommitAsync(db, async () =>
        {
            var now = context.Occurrence.UtcDateTime;
            var unpaid = db.Orders.IgnoreQueryFilters().Where(order => !order.IsCancelled && order.PayBy < now);
            foreach (var order in await unpaid.ToListAsync(cancellationToken))
            {
                // The job serves all tenants. Each event gets the tenant of its order.
                Caller.Current = new Caller(order.Tenant, User: null);
                order.IsCancelled = true;
                db.Publish(new OrderCancelled(order.Id));
            }
        }, cancellationToken);
}
