using System.Security.Cryptography;
using System.Text.Json;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.EntityFrameworkCore;
using Npgsql;
using Wolverine;
using Wolverine.Attributes;
using Wolverine.EntityFrameworkCore;
using Wolverine.Postgresql;

namespace SqlShop;

internal static class Orders
{
    public static void Configure(WolverineOptions options, IConfiguration settings)
    {
        // The consumer `payments` runs in this service, so its event goes straight into the durable inbox.
        options.PublishMessage<OrderPlaced>().ToLocalQueue("payments");
        options.PublishMessage<OrderPlaced>().ToPostgresqlQueue("sales");
        options.PublishMessage<OrderRejected>().ToPostgresqlQueue("sales");
        options.PublishMessage<EmailsRequested>().ToPostgresqlQueue("mails");
        options.HandleInBatches<OrderPlaced>(typeof(PaymentHandler));
        AddHttpServices(options.Services, settings);
    }

    public static void AddHttpServices(IServiceCollection services, IConfiguration settings)
    {
        services.AddServiceClient(settings, "InventoryUrl");
        services.AddRateLimiter(limits => limits.AddTokenBucketLimiter("orders",
            bucket => (bucket.TokenLimit, bucket.TokensPerPeriod, bucket.ReplenishmentPeriod)
                = (1_000_000, 1_000_000, TimeSpan.FromSeconds(1))));
    }

    public static void Map(WebApplication app)
    {
        app.UseRateLimiter();
        app.MapPost("/orders", PlaceAsync).RequireRateLimiting("orders");
        app.MapPut("/orders/{id}/closure", CloseAsync).RequireServiceKey(app.Configuration);
    }

    // Requests with the same key get the same order ID, so the primary key allows only one order.
    public static (Guid Id, Guid? Hash) Identify(PlaceOrder request, string? key)
        => key is null ? (Guid.CreateVersion7(), null) : (Hash(new[] { request.UserId, key }), Hash(request));

    public static async Task<(Order? Order, ProblemDetails? Refusal)> ReserveAsync(
        HttpClient inventory, PlaceOrder request, Guid id, Guid? hash)
    {
        using var body = new ByteArrayContent(JsonSerializer.SerializeToUtf8Bytes(request.Lines, JsonSerializerOptions.Web));
        body.Headers.ContentType = new("application/json");
        using var reserved = await inventory.PostAsync($"/reservations/{id}", body);
        if ((int)reserved.StatusCode is 409 or 422)
        {
            return (null, await reserved.Content.ReadFromJsonAsync<ProblemDetails>());
        }
        var lines = (await reserved.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<OrderLine[]>())!;
        var total = lines.Sum(line => line.Quantity * line.Price);
        return (new Order(id, "placed", request.UserId, request.Email, lines, total, hash), null);
    }

    private static async Task<IResult> PlaceAsync(
        PlaceOrder request, [FromHeader(Name = "Idempotency-Key")] string? key, HttpClient inventory, IDbContextOutbox<ShopDb> outbox)
    {
        var (id, hash) = Identify(request, key);
        var db = outbox.DbContext;
        if (key is not null && await db.Orders.FindAsync(id) is { } earlier)
        {
            return Answer(earlier, hash);
        }

        var (order, refusal) = await ReserveAsync(inventory, request, id, hash);
        if (order is null)
        {
            return Results.Problem(refusal!);
        }

        db.Orders.Add(order);
        await outbox.PublishAsync(new OrderPlaced(id, order.UserId, order.Total, order.Lines));
        try
        {
            await db.SaveChangesAsync();
        }
        catch (DbUpdateException e) when (e.InnerException is PostgresException { SqlState: PostgresErrorCodes.UniqueViolation })
        {
            return Answer(await db.Orders.SingleAsync(o => o.Id == id), hash);
        }
        // The order and its events are committed, so the customer need not wait until Wolverine has moved the events to their queues.
        _ = Task.Run(outbox.FlushOutgoingMessagesAsync);
        return Answer(order, hash);
    }

    /// <summary>Prevents an order from being placed, unless it already was. Returns whether its items may return to stock.</summary>
    private static async Task<bool> CloseAsync(Guid id, ShopDb db)
    {
        await db.Database.ExecuteSqlAsync($"insert into orders (id, status) values ({id}, 'closed') on conflict do nothing");
        return await db.Orders.AnyAsync(o => o.Id == id && (o.Status == "closed" || o.Status == "rejected"));
    }

    public static IResult Answer(Order order, Guid? hash)
        => order.Status == "closed" ? Results.Problem("The reservation has ended. Order again with a new key.", statusCode: 409)
            : order.RequestHash != hash ? Results.Problem("This key was already used for another order.", statusCode: 422)
            : Results.Created($"/orders/{order.Id:N}", new { OrderId = $"{order.Id:N}", Status = "placed", order.Total });

    private static Guid Hash<T>(T value) => new(SHA256.HashData(JsonSerializer.SerializeToUtf8Bytes(value)).AsSpan(0, 16));
}

/// <summary>The consumer <c>payments</c>. It settles each order and requests its email in one transaction, and only once.</summary>
public static class PaymentHandler
{
    [Transactional]
    public static async Task<OutgoingMessages> Handle(OrderPlaced[] events, ShopDb db)
    {
        var ids = Array.ConvertAll(events, e => e.OrderId);
        // As in the Redis shop, the simulated payment gateway answers at once.
        var paid = events.Where(e => e.Total <= 10_000).Select(e => e.OrderId).ToArray();
        var settled = await db.Orders.FromSql($"""
            update orders set status = case when id = any ({paid}) then 'confirmed' else 'rejected' end, settled_at = now()
            where id = any ({ids}) and status = 'placed' returning *
            """).ToListAsync();
        return
        [
            new EmailsRequested(settled.ConvertAll(EmailOf)),
            .. settled.Where(order => order.Status == "rejected").Select(order => new OrderRejected(order.Id)),
        ];
    }

    public static Email EmailOf(Order order) => new(order.Id, $"Your order {order.Id:N} is {order.Status}",
        string.Concat(order.Lines.Select(line => $"{line.Quantity} x {line.Sku} at {line.Price}\n")) + $"\nTotal: {order.Total}\n");
}
