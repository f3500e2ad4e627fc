using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

#region job
internal sealed class CancelUnpaidOrders(ShopDb db) : IRecurringJob
{
    public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        => context.CommitAsync(db, async () =>
        {
            var now = context.Occurrence.UtcDateTime;
            var unpaid = db.Orders.Where(order => !order.IsCancelled && order.PayBy < now);
            foreach (var order in await unpaid.ToListAsync(cancellationToken))
            {
                order.IsCancelled = true;
                db.Publish(new OrderCancelled(order.Id));
            }
        }, cancellationToken);
}
#endregion
