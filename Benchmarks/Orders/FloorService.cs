using System.Globalization;
using System.Net.Http.Json;
using System.Text.Json;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>
/// The cheapest possible service for orders: one endpoint that runs one script, followed by <c>WAIT 2</c>. If another service is
/// configured, the endpoint calls that service instead, which shows the cost of a second hop.
/// </summary>
internal static class FloorService
{
    public const string Verb = "floor";

    private static readonly RedisScript s_order = RedisScript.Load(typeof(FloorService), "floor-order");

    public static string ProductKey(string sku) => $"floor:product:{sku}";

    public static async Task RunAsync(string url, string redis, string? next)
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        var app = builder.Build();
        app.Urls.Add(url);
        if (next is null)
        {
            var connection = await ConnectionMultiplexer.ConnectAsync(redis);
            var database = connection.GetDatabase();
            app.MapPost("/orders", async (OrderRequest order) => await PlaceAsync(database, order));
        }
        else
        {
            var http = new HttpClient { BaseAddress = new Uri(next) };
            app.MapPost("/orders", async (OrderRequest order) =>
            {
                using var answer = await http.PostAsJsonAsync("/orders", order);
                return Results.StatusCode((int)answer.StatusCode);
            });
        }
        app.MapGet("/health", () => Results.Ok());
        await app.RunAsync();
    }

    private static async Task<IResult> PlaceAsync(IDatabase database, OrderRequest order)
    {
        var id = Guid.CreateVersion7().ToString("N");
        var placing = database.ScriptEvaluateAsync(s_order.Text,
            [ProductKey(order.Lines[0].Sku), $"floor:order:{{{id}}}", "floor:events"],
            [order.Lines[0].Quantity, order.UserId, order.Email, JsonSerializer.Serialize(order)]);
        var replicas = (long)await database.ExecuteAsync("WAIT", 2, 1000);
        return (await placing).IsNull ? Results.Conflict()
            : replicas < 2 ? Results.StatusCode(StatusCodes.Status503ServiceUnavailable)
            : Results.Created(string.Create(CultureInfo.InvariantCulture, $"/orders/{id}"), id);
    }
}

/// <summary>The request of a customer, as <see cref="FloorService"/> reads it.</summary>
internal sealed record OrderRequest(string UserId, string Email, OrderRequestLine[] Lines);

/// <summary>The quantity of a product in an <see cref="OrderRequest"/>.</summary>
internal sealed record OrderRequestLine(string Sku, int Quantity);
