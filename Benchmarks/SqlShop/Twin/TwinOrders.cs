using AspireRedis.Coordination;
using Microsoft.AspNetCore.Mvc;

namespace SqlShop.Twin;

/// <summary>An order, with the columns that PostgreSQL fills in itself.</summary>
[RedisName("order-row")]
internal sealed record OrderRow(Order Order, DateTimeOffset PlacedAt, DateTimeOffset? SettledAt = null);

/// <summary>Does what <see cref="Orders"/> does.</summary>
internal static class TwinOrders
{
    public static void Map(WebApplication app)
    {
        app.UseRateLimiter();
        app.MapPost("/orders", PlaceAsync).RequireRateLimiting("orders");
        app.MapPut("/orders/{id}/closure", CloseAsync).RequireServiceKey(app.Configuration);
    }

    private static async Task<IResult> PlaceAsync(
        PlaceOrder request, [FromHeader(Name = "Idempotency-Key")] string? key, HttpClient inventory, IRedisStore store)
    {
        var (id, hash) = Orders.Identify(request, key);
        if (key is not null && await store.GetAsync<OrderRow>($"{id:N}") is not null)
        {
            // Unlike a plain read, a transaction waits until the replicas have the order.
            var earlier = await store.TransactAsync(tx => tx.GetAsync<OrderRow>($"{id:N}"));
            return earlier is null ? Results.Problem(statusCode: 503) : Orders.Answer(earlier.Order, hash);
        }

        var (order, refusal) = await Orders.ReserveAsync(inventory, request, id, hash);
        if (order is null)
        {
            return Results.Problem(refusal!);
        }
        return await store.TransactAsync(async tx =>
        {
            if (await tx.GetAsync<OrderRow>($"{id:N}") is { } duplicate)
            {
                return Orders.Answer(duplicate.Order, hash);
            }
            tx.Set($"{id:N}", new OrderRow(order, DateTimeOffset.UtcNow));
            tx.Publish(new OrderPlaced(id, order.UserId, order.Total, order.Lines));
            return Orders.Answer(order, hash);
        });
    }

    private static Task<bool> CloseAsync(Guid id, IRedisStore store) => store.TransactAsync(async tx =>
    {
        if (await tx.GetAsync<OrderRow>($"{id:N}") is { } row)
        {
            return row.Order.Status is "closed" or "rejected";
        }
        var closed = new Order(id, "closed", UserId: "", Email: "", Lines: [], Total: 0, RequestHash: null);
        tx.Set($"{id:N}", new OrderRow(closed, DateTimeOffset.UtcNow));
        return true;
    });
}

/// <inheritdoc cref="PaymentHandler"/>
internal sealed class TwinPayments(IRedisStore store) : IBatchHandler<OrderPlaced>
{
    public Task HandleAsync(EventBatch<OrderPlaced> batch, CancellationToken cancellationToken) => store.TransactAsync(async tx =>
    {
        var ids = batch.Events.Select(placed => placed.Message.OrderId).Distinct();
        var rows = await Task.WhenAll(ids.Select(id => tx.GetAsync<OrderRow>($"{id:N}")));
        List<Email> emails = [];
        foreach (var row in rows.OfType<OrderRow>().Where(row => row.Order.Status == "placed"))
        {
            var isPaid = row.Order.Total <= 10_000;
            var order = row.Order with { Status = isPaid ? "confirmed" : "rejected" };
            tx.Set($"{order.Id:N}", row with { Order = order, SettledAt = DateTimeOffset.UtcNow });
            emails.Add(PaymentHandler.EmailOf(order));
            if (!isPaid)
            {
                tx.Publish(new OrderRejected(order.Id));
            }
        }
        tx.Publish(new EmailsRequested(emails));
    }, TwinShop.Repeatable, cancellationToken);
}
