using System.Security.Claims;

namespace MovedApp;

/// <summary>A service with two modules and tenants that has moved to Redis; see docs/guides/move-an-application.md.</summary>
/// <remarks>Run: dotnet run --project samples/MovedApp -- --ConnectionStrings:redis=localhost:6379</remarks>
internal static class Startup
{
    public static async Task Main(string[] args)
    {
        var builder = WebApplication.CreateBuilder(args);
        builder.Services.AddMediatR(mediator => mediator.RegisterServicesFromAssemblyContaining<PlaceOrder>());
        builder.Services.AddAuthorization().AddAuthentication().AddCookie();

        #region setup
        var redis = builder.AddRedisCoordination(configureSettings: settings => settings.StaysReadyWithoutRedis = true);
        redis.Configure(options => options.ApplicationName = "MovedApp");
        #endregion

        #region tenants
        redis.AddHeaderSource<CallerHeaders>().AddMiddleware<CallerMiddleware>();
        #endregion

        redis.AddOrders(builder.Configuration.GetConnectionString("orders") ?? "Data Source=orders.db");
        redis.AddStock(builder.Configuration.GetConnectionString("stock") ?? "Data Source=stock.db");

        var app = builder.Build();

        app.UseAuthentication();
        app.UseAuthorization();
        app.Use(async (context, next) =>
        {
            if (context.User.FindFirstValue("tenant") is { } tenant)
            {
                Caller.Current = new Caller(tenant, context.User.FindFirstValue(ClaimTypes.NameIdentifier));
            }

            await next(context);
        });

        app.MapHealthChecks("/health");
        app.MapPost("/sign-in", SignIn);
        var signedIn = app.MapGroup("").RequireAuthorization();
        signedIn.MapOrders();
        signedIn.MapStock();

        await using (var scope = app.Services.CreateAsyncScope())
        {
            await scope.ServiceProvider.GetRequiredService<OrdersDb>().Database.EnsureCreatedAsync();
            await scope.ServiceProvider.GetRequiredService<StockDb>().Database.EnsureCreatedAsync();
        }

        await app.RunAsync();
    }

    // This stands for your identity provider. It checks no password, so do not copy it.
    private static IResult SignIn(string tenant, string user)
    {
        var identity = new ClaimsIdentity([new("tenant", tenant), new(ClaimTypes.NameIdentifier, user)], "sample");
        return Results.SignIn(new ClaimsPrincipal(identity));
    }
}
