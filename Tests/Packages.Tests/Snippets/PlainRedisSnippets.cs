using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/tutorial/plain-redis.md.</summary>
internal static class PlainRedisSnippets
{
    public static async Task UseAsync(ILeaseProvider leases, IEventPublisher events)
    {
        #region lock
        await using var lease = await leases.AcquireAsync("inventory_lock:{products:0}/chair");
        #endregion

        #region publish
        await events.PublishAsync(new PlainEmail("b@example.org", "Order Confirmed!"));
        #endregion
    }

    public static void Register(IHostApplicationBuilder builder, RedisCoordinationBuilder redis)
    {
        #region connect
        builder.AddRedisCoordination().Configure(options => options.ApplicationName = "tutorial");
        #endregion

        #region group
        redis.AddHandler<OrderPlaced, PrintOrder>("tutorial");
        #endregion
    }

    [RedisName("plain-email")]
    private sealed record PlainEmail(string Recipient, string Subject);

    [RedisName("order-placed")]
    private sealed record OrderPlaced(string OrderId);

    private sealed class PrintOrder : IEventHandler<OrderPlaced>
    {
        public Task HandleAsync(OrderPlaced message, EventContext context, CancellationToken cancellationToken)
            => Console.Out.WriteLineAsync(message.OrderId, cancellationToken);
    }
}
