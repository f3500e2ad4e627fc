using AspireRedis.Coordination;
using MediatR;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

/// <summary>A service that has moved from a message bus to Redis; see docs/guides/move-an-application.md.</summary>
/// <remarks>Run: ConnectionStrings__redis=localhost:6379 dotnet run --project samples/MovedApp</remarks>
internal static class Startup
{
    public static async Task Main(string[] args)
    {
        var builder = WebApplication.CreateBuilder(args);
        builder.Services.AddDbContext<ShopDb>(
            options => options.UseSqlite(builder.Configuration.GetConnectionString("shop") ?? "Data Source=shop.db"));
        builder.Services.AddMediatR(mediator => mediator
            .RegisterServicesFromAssemblyContaining<PlaceOrder>()
            .AddOpenBehavior(typeof(TransactionBehavior<,>)));

        #region setup
        var redis = builder.AddRedisCoordination(configureSettings: settings => settings.StaysReadyWithoutRedis = true)
            .AddOutboxAndInbox<ShopDb>("shop");
        builder.Services.AddScoped<IEventBus, OutboxEventBus>();
        #endregion

        #region subscribe
        redis.AddSubscription<OrderPlaced, OrderPlacedHandler>("stock");
        #endregion

        #region schedule
        redis.AddRecurringJob<CancelUnpaidOrders>("cancel-unpaid-orders", "* * * * *");
        #endregion

        var app = builder.Build();
        app.MapPost("/orders", (int quantity, ISender sender) => sender.Send(new PlaceOrder(quantity)));
        app.MapGet("/stock", (ShopDb db) => db.Stock.Select(stock => stock.Available).SingleAsync());
        app.MapHealthChecks("/health");

        await using (var scope = app.Services.CreateAsyncScope())
        {
            await scope.ServiceProvider.GetRequiredService<ShopDb>().Database.EnsureCreatedAsync();
        }

        await app.RunAsync();
    }
}
