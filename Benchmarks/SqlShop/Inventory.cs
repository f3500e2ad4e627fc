using Npgsql;
using Wolverine;

namespace SqlShop;

internal static class Inventory
{
    public static void Configure(WolverineOptions options, IConfiguration settings)
    {
        options.Listen("sales");
        options.HandleInBatches<OrderPlaced>(typeof(SalesHandler));
        options.Services.AddServiceClient(settings, "OrdersUrl");
        options.Services.AddHostedService<ReservationReaper>();
    }

    public static void Map(WebApplication app)
    {
        app.MapPost("/reservations/{orderId}", ReserveAsync).RequireServiceKey(app.Configuration);
        app.MapPut("/products/{sku}", AddProductAsync).RequireServiceKey(app.Configuration);
        app.MapGet("/products/{sku}", GetProductAsync);
    }

    public static Task FinishAsync(this NpgsqlDataSource db, Guid[] orderIds, string outcome)
        => db.QueryAsync(_ => true, "select finish($1, $2)", orderIds, outcome);

    /// <summary>Runs SQL directly, because Inventory has too few queries to need EF Core.</summary>
    public static async Task<List<T>> QueryAsync<T>(
        this NpgsqlDataSource db, Func<NpgsqlDataReader, T> read, string sql, params object[] values)
    {
        await using var command = db.CreateCommand(sql);
        command.Parameters.AddRange(Array.ConvertAll(values, value => new NpgsqlParameter { Value = value }));
        await using var reader = await command.ExecuteReaderAsync();
        List<T> rows = [];
        while (await reader.ReadAsync())
        {
            rows.Add(read(reader));
        }
        // Waits for the commit, and throws if it fails.
        await reader.NextResultAsync();
        return rows;
    }

    private static async Task AddProductAsync(string sku, Product product, NpgsqlDataSource db)
        => await db.QueryAsync(_ => true, "insert into products values ($1, $2, $3)", sku, product.Price, product.OnHand);

    private static async Task<Product> GetProductAsync(string sku, NpgsqlDataSource db)
    {
        var rows = await db.QueryAsync(row => new Product(row.GetDecimal(0), row.GetInt64(1), row.GetInt64(2), row.GetInt64(3)),
            "select price, on_hand, reserved, sold from products where sku = $1", sku);
        return rows.Single();
    }

    private static async Task<IResult> ReserveAsync(Guid orderId, WantedLine[] lines, NpgsqlDataSource db)
    {
        var skus = Array.ConvertAll(lines, line => line.Sku);
        var quantities = Array.ConvertAll(lines, line => line.Quantity);
        try
        {
            var held = await db.QueryAsync(row => new OrderLine(row.GetString(0), row.GetInt32(1), row.GetDecimal(2)),
                "select sku, quantity, price from reserve($1, $2, $3, $4)",
                orderId, skus, quantities, Array.ConvertAll(lines, line => line.ExpectedPrice));
            return held.Select(line => (line.Sku, line.Quantity)).ToHashSet().SetEquals(skus.Zip(quantities))
                ? Results.Ok(held) : Results.Problem("Other items are reserved for this order.", statusCode: 422);
        }
        catch (PostgresException e) when (e.SqlState == PostgresErrorCodes.RaiseException)
        {
            return Results.Problem(e.MessageText, statusCode: 409);
        }
    }
}

/// <summary>The consumer <c>sales</c>, which finishes reservations and counts the sold items.</summary>
public static class SalesHandler
{
    public static Task Handle(OrderPlaced[] orders, NpgsqlDataSource db) => db.FinishAsync([.. orders.Select(order => order.OrderId)], "sold");

    public static Task Handle(OrderRejected order, NpgsqlDataSource db) => db.FinishAsync([order.OrderId], "returned");
}

/// <summary>Returns items to stock if their order was not placed in time, for example after a crash.</summary>
internal sealed class ReservationReaper(NpgsqlDataSource db, HttpClient orders, ILogger<ReservationReaper> logger) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromSeconds(2));
        while (await timer.WaitForNextTickAsync(stoppingToken))
        {
            try
            {
                foreach (var id in await db.QueryAsync(row => row.GetGuid(0),
                    "select distinct order_id from reservations where state = 'held' and deadline < now() limit 100"))
                {
                    using var answer = await orders.PutAsync($"/orders/{id}/closure", null, stoppingToken);
                    var isClosed = await answer.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<bool>(stoppingToken);
                    await db.FinishAsync([id], isClosed ? "returned" : "sold");
                }
            }
            catch (Exception e) when (!stoppingToken.IsCancellationRequested)
            {
                logger.LogWarning(e, "Could not end the overdue reservations.");
            }
        }
    }
}
