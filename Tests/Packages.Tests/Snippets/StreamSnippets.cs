using AspireRedis.Coordination;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/streams.md and docs/explanation/once.md.</summary>
internal static class StreamSnippets
{
    public static void Declare(RedisCoordinationBuilder redis, Partitions customers)
    {
        #region commit-in
        redis.AddHandler<OrderPlaced, Payments>(
            "payments",
            group => group.CommitIn<OrderPlaced>(customers, placed => placed.CustomerId));
        #endregion
    }

    public static async Task ShipAsync(
        IRedisStore store,
        ICarrier carrier,
        EventContext context,
        string id,
        CancellationToken cancellationToken)
    {
#pragma warning disable CA2016 // The page leaves out the tokens, so that its lines stay short.
        #region once
        // Takes effect in each attempt.
        var repeatable = new RedisTransactionOptions { IsRepeatable = true };
        await store.WriteAsync(tx => tx.Set(id, new Attempt(context.DeliveryCount)), repeatable);

        // Runs at least once.
        await carrier.BookAsync(id, cancellationToken);

        // The final commit. Takes effect once.
        await context.CommitAsync(tx => tx.Publish(new OrderShipped(id)));
        #endregion
#pragma warning restore CA2016
    }

    public static void Configure(RedisCoordinationBuilder redis)
    {
        #region partitions
        redis.Partition("orders", 16)
            .Event<OrderPlaced>(placed => placed.OrderId);
        #endregion
        #region upcasting
        redis.ConfigureEvent<OrderPlaced>(placed =>
        {
            placed.Version = 2;
            placed.Upcast<OrderPlacedV1>(1, old => new OrderPlaced(old.OrderId, old.CustomerId, old.Cents / 100m));
        });
        #endregion
    }

    public sealed class Payments : IEventHandler<OrderPlaced>
    {
        public Task HandleAsync(OrderPlaced message, EventContext context, CancellationToken cancellationToken)
            => context.CommitAsync(tx => tx.Publish(new OrderPaid(message.OrderId)), cancellationToken);
    }

    [RedisName("order-placed")]
    public sealed record OrderPlaced(string OrderId, string CustomerId, decimal Total);

    public sealed record OrderPlacedV1(string OrderId, string CustomerId, long Cents);

    [RedisName("order-paid")]
    public sealed record OrderPaid(string OrderId);

    [RedisName("attempt")]
    public sealed record Attempt(long Number);

    [RedisName("order-shipped")]
    public sealed record OrderShipped(string OrderId);

    public interface ICarrier
    {
        Task BookAsync(string orderId, CancellationToken cancellationToken);
    }
}
