using AspireRedis.Coordination;
using MediatR;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

internal static class OrdersModule
{
    public static void AddOrders(this RedisCoordinationBuilder redis, string connectionString)
    {
        redis.Services.AddDbContext<OrdersDb>(options => options.UseSqlite(connectionString));
        redis.Services.AddTransient(typeof(IPipelineBehavior<,>), typeof(OrdersTransaction<,>));

        #region outbox
        redis.AddOutboxAndInbox<OrdersDb>("orders");
        #endregion

        #region register-bus
        redis.Services.AddScoped<IEventBus<OrdersDb>, OutboxEventBus<OrdersDb>>();
        #endregion

        var subscribe = typeof(Subscriptions).GetMethod(nameof(Subscriptions.AddSubscription))!;
        var types = typeof(OrderPlaced).Assembly.GetTypes();
        foreach (var type in types.Where(type => type.IsSubclassOf(typeof(IntegrationEvent)) && !type.IsAbstract))
        {
            subscribe.MakeGenericMethod(typeof(OrdersDb), type, typeof(AuditLog)).Invoke(null, [redis, "audit", null]);
        }

        #region schedule
        redis.AddRecurringJob<CancelUnpaidOrders>("cancel-unpaid-orders", "* * * * *");
        #endregion
    }

    public static void MapOrders(this IEndpointRouteBuilder routes)
    {
        routes.MapPost("/orders", (int quantity, ISender sender) => sender.Send(new PlaceOrder(quantity)));
        routes.MapGet("/audit", (OrdersDb db) => db.Audit.Select(entry => entry.Text).ToListAsync());
    }
}
