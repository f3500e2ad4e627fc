using AspireRedis.Contracts;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http.HttpResults;

namespace AspireRedis.Inventory.Sales;

/// <summary>The number of items of a product that were sold. The id is the SKU. The epoch increases with each rebuild.</summary>
internal sealed record ProductSales(string Sku, long UnitsSold, long Epoch = 0);

/// <summary>Counts the sold items of each product. The products may be in different partitions, so each has a named write.</summary>
internal sealed class SalesProjection : IEventHandler<OrderPaid>
{
    public const string Group = "sales";

    public static async Task<Results<Accepted, ProblemHttpResult>> RebuildAsync(IConsumerGroups groups, CancellationToken cancellationToken)
    {
        try
        {
            await groups.RestartAsync("events:order-paid", Group, StartPosition.Beginning, cancellationToken);
            return TypedResults.Accepted((string?)null);
        }
        catch (InvalidOperationException e)
        {
            return TypedResults.Problem(e.Message, statusCode: StatusCodes.Status409Conflict, title: "Cannot rebuild", type: ProblemTypes.HistoryIncomplete);
        }
    }

    public Task HandleAsync(OrderPaid message, EventContext context, CancellationToken cancellationToken)
        => Task.WhenAll(message.Lines.Select(line => context.OnceAsync($"count/{line.Sku}", async tx =>
        {
            var sales = await tx.GetAsync<ProductSales>(line.Sku) ?? new(line.Sku, 0);
            // A handler that started before a rebuild may finish late. Skip its update, because the rebuild replays the same event.
            if (context.Epoch >= sales.Epoch)
            {
                var counted = context.Epoch == sales.Epoch ? sales.UnitsSold : 0;
                tx.Set(line.Sku, new ProductSales(line.Sku, counted + line.Quantity, context.Epoch));
            }
        }, cancellationToken)));
}
