using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

var builder = Host.CreateApplicationBuilder(args);
var redis = builder.AddRedisCoordination().Configure(options => options.ApplicationName = "payments");
redis.AddHandler<OrderPlaced, Payments>("payments");
using var host = builder.Build();
await host.StartAsync();

var events = host.Services.GetRequiredService<IEventPublisher>();
await events.PublishAsync(new OrderPlaced("order-7", 49.90m));
await host.WaitForShutdownAsync();

[RedisName("order-placed")]
internal sealed record OrderPlaced(string OrderId, decimal Total);

[RedisName("order-paid")]
internal sealed record OrderPaid(string OrderId);

internal sealed class Payments : IEventHandler<OrderPlaced>
{
    public async Task HandleAsync(OrderPlaced message, EventContext context, CancellationToken cancellationToken)
    {
        // Happens at least once.
        Console.WriteLine($"Charging {message.Total} for {message.OrderId}.");

        // Takes effect once.
        await context.CommitAsync(tx => tx.Publish(new OrderPaid(message.OrderId)), cancellationToken);
    }
}
