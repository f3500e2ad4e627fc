using AspireRedis.Coordination;

namespace SqlShop.Twin;

[RedisName("reservation")]
internal sealed record Reservation(OrderLine[] Lines, string State, DateTimeOffset Deadline);

/// <summary>Does what <see cref="Inventory"/> and the functions in schema.sql do.</summary>
internal static class TwinInventory
{
    public static void Map(WebApplication app)
    {
        var store = app.Services.GetRequiredService<IRedisStore>();
        app.MapPost("/reservations/{id}", (Guid id, WantedLine[] lines) => store.TransactAsync(tx => ReserveAsync(tx, $"{id:N}", lines)))
            .RequireServiceKey(app.Configuration);
        app.MapPut("/products/{sku}", (string sku, Product product) => store.WriteAsync(tx => tx.Set(sku, product)))
            .RequireServiceKey(app.Configuration);
        app.MapGet("/products/{sku}", (string sku) => store.GetAsync<Product>(sku));
    }

    /// <summary>Moves reservations from held to sold, or from either to returned. Repeating it has no effect.</summary>
    public static Task FinishAsync(this IRedisStore store, IEnumerable<Guid> orderIds, string outcome) => store.TransactAsync(async tx =>
    {
        var moves = await Task.WhenAll(orderIds.Distinct().Select(id => MoveAsync(tx, $"{id:N}", outcome)));
        var bySku = moves.SelectMany(lines => lines).GroupBy(move => move.Sku);
        await Task.WhenAll(bySku.Select(ofProduct => CountAsync(tx, ofProduct)));
    }, TwinShop.Repeatable);

    private static async Task<IResult> ReserveAsync(IRedisTransaction tx, string id, WantedLine[] lines)
    {
        var reading = tx.GetAsync<Reservation>(id);
        var products = await Task.WhenAll(lines.Select(line => tx.GetAsync<Product>(line.Sku)));
        if (await reading is { } earlier)
        {
            var held = earlier.Lines.Select(line => (line.Sku, line.Quantity)).ToHashSet();
            var isSame = held.SetEquals(lines.Select(line => (line.Sku, line.Quantity)));
            return isSame ? Results.Ok(earlier.Lines) : Results.Problem("Other items are reserved for this order.", statusCode: 422);
        }
        if (lines.Zip(products, IsAvailable).Contains(false))
        {
            return Results.Problem("A product is unknown, sold out or has another price.", statusCode: 409);
        }

        foreach (var (line, product) in lines.Zip(products))
        {
            tx.Set(line.Sku, product! with { Reserved = product.Reserved + line.Quantity });
        }
        var priced = lines.Zip(products, (line, product) => new OrderLine(line.Sku, line.Quantity, product!.Price)).ToArray();
        tx.Set(id, new Reservation(priced, "held", DateTimeOffset.UtcNow.AddSeconds(60)));
        return Results.Ok(priced);
    }

    private static bool IsAvailable(WantedLine line, Product? product)
    {
        return product is not null
            && product.OnHand - product.Reserved >= line.Quantity
            && product.Price == (line.ExpectedPrice ?? product.Price);
    }

    private static async Task<Move[]> MoveAsync(IRedisTransaction tx, string id, string outcome)
    {
        var was = await tx.GetAsync<Reservation>(id);
        if (was is null || was.State == outcome || was.State == "returned")
        {
            return [];
        }
        tx.Set(id, was with { State = outcome });
        if (was.State == "sold")
        {
            return Array.ConvertAll(was.Lines, line => new Move(line.Sku, Released: 0, Sold: -line.Quantity));
        }
        return Array.ConvertAll(was.Lines, line => new Move(line.Sku, line.Quantity, Sold: outcome == "sold" ? line.Quantity : 0));
    }

    private static async Task CountAsync(IRedisTransaction tx, IGrouping<string, Move> moves)
    {
        var product = (await tx.GetAsync<Product>(moves.Key))!;
        var released = moves.Sum(move => move.Released);
        var sold = moves.Sum(move => move.Sold);
        tx.Set(moves.Key, new Product(product.Price, product.OnHand - sold, product.Reserved - released, product.Sold + sold));
    }

    private sealed record Move(string Sku, int Released, int Sold);
}

/// <inheritdoc cref="SalesHandler"/>
internal sealed class TwinSales(IRedisStore store) : IBatchHandler<OrderPlaced>, IEventHandler<OrderRejected>
{
    public Task HandleAsync(EventBatch<OrderPlaced> batch, CancellationToken cancellationToken)
    {
        // One transaction for all products would conflict with almost every reservation.
        var byProduct = batch.Events.GroupBy(placed => placed.Message.Lines[0].Sku, placed => placed.Message.OrderId);
        return Task.WhenAll(byProduct.Select(orderIds => store.FinishAsync(orderIds, "sold")));
    }

    public Task HandleAsync(OrderRejected message, EventContext context, CancellationToken cancellationToken)
        => store.FinishAsync([message.OrderId], "returned");
}

/// <inheritdoc cref="ReservationReaper"/>
internal sealed class TwinReaper(IRedisStore store, HttpClient orders, ILogger<TwinReaper> logger) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromSeconds(2));
        while (await timer.WaitForNextTickAsync(stoppingToken))
        {
            try
            {
                var oldest = await store.Query(TwinShop.Held).ToPageAsync(cancellationToken: stoppingToken);
                foreach (var (id, _) in oldest.Items.Where(item => item.Value.Deadline < DateTimeOffset.UtcNow))
                {
                    using var answer = await orders.PutAsync($"/orders/{id}/closure", null, stoppingToken);
                    var isClosed = await answer.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<bool>(stoppingToken);
                    await store.FinishAsync([Guid.Parse(id)], isClosed ? "returned" : "sold");
                }
            }
            catch (Exception e) when (!stoppingToken.IsCancellationRequested)
            {
                logger.LogWarning(e, "Could not end the overdue reservations.");
            }
        }
    }
}
