using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace Sql.Outbox;

internal sealed class InvoiceWriter(Shop shop) : IEventHandler<ItemSold>
{
    public Task HandleAsync(ItemSold message, EventContext context, CancellationToken cancellationToken)
        => context.CommitAsync(shop, async () =>
        {
            var sale = await shop.Sales.SingleAsync(sale => sale.Id == message.SaleId, cancellationToken);
            shop.Invoices.Add(new Invoice(sale.Id));
            shop.Schedule(new PaymentDue(sale.Id), TimeSpan.FromMinutes(30), key: sale.Id);
        }, cancellationToken);
}
