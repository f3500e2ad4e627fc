using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/streams.md and docs/once.md.</summary>
internal static class StreamSnippets
{
    public static async Task PublishAsync(IHostApplicationBuilder builder, IEventPublisher events, OrderPlaced placed)
    {
        #region consume
        builder.AddRedisCoordination().AddHandler<OrderPlaced, Payments>("payments");
        #endregion
        #region publish
        await events.PublishAsync(new OrderPlaced("order-7", "ann", 49.90m));
        #endregion
        #region headers
        await events.PublishAsync(placed, new() { Headers = new Dictionary<string, string> { ["tenant"] = "north" } });
        #endregion
    }

    public static async Task ShipAsync(
        IRedisStore store, ICarrier carrier, EventContext context, string id, CancellationToken cancellationToken)
    {
#pragma warning disable CA2016 // The page leaves out the tokens, so that its lines stay short.
        #region once
        await store.WriteAsync(tx => tx.Set(id, new Attempt(context.DeliveryCount)), new() { IsRepeatable = true });   // In each attempt.
        await context.OnceAsync("label", tx => tx.Publish(new LabelRequested(id)));                                    // Once.
        await carrier.BookAsync(id, cancellationToken);                                                                // At least once.
        await context.CommitAsync(tx => tx.Publish(new OrderShipped(id)));                                             // The final commit.
        #endregion
#pragma warning restore CA2016
    }

    public static void Configure(RedisCoordinationBuilder redis)
    {
        #region partitions
        redis.Partition("orders", 16).Event<OrderPlaced>(placed => placed.OrderId);
        #endregion
        #region add-batches
        redis.AddBatchHandler<OrderPlaced, Revenue>("revenue");
        #endregion
        #region shared-stream
        redis.Partition("orders", 16)
            .Event<OrderPlaced>(placed => placed.OrderId, options => options.Stream = "events:orders")
            .Event<OrderPaid>(paid => paid.OrderId, options => options.Stream = "events:orders");
        #endregion
        #region upcasting
        redis.ConfigureEvent<OrderPlaced>(placed =>
        {
            placed.Version = 2;
            placed.Upcast<OrderPlacedV1>(1, old => new OrderPlaced(old.OrderId, old.CustomerId, old.Cents / 100m));
        });
        #endregion
    }

    #region handler
    public sealed record OrderPlaced(string OrderId, string CustomerId, decimal Total);

    public sealed class Payments(IPaymentGateway gateway) : IEventHandler<OrderPlaced>
    {
        public async Task HandleAsync(OrderPlaced message, EventContext context, CancellationToken cancellationToken)
        {
            await gateway.ChargeAsync(message.Total, idempotencyKey: context.EventId, cancellationToken);   // At least once.
            await context.CommitAsync(tx => tx.Publish(new OrderPaid(message.OrderId)), cancellationToken);   // Once.
        }
    }
    #endregion

    #region give-up
    public sealed class Shipping(ICarrier carrier) : IEventHandler<OrderPaid>, IGiveUpHandler<OrderPaid>
    {
        public Task HandleAsync(OrderPaid message, EventContext context, CancellationToken cancellationToken)
            => carrier.BookAsync(message.OrderId, cancellationToken);

        public Task HandleGiveUpAsync(OrderPaid message, EventContext context, string reason, CancellationToken cancellationToken)
            => context.CommitAsync(tx => tx.Publish(new RefundRequested(message.OrderId)), cancellationToken);
    }
    #endregion

    #region batches
    public sealed class Revenue : IBatchHandler<OrderPlaced>
    {
        public Task HandleAsync(EventBatch<OrderPlaced> batch, CancellationToken cancellationToken) => batch.CommitAsync(async tx =>
        {
            var earlier = await tx.GetAsync<Total>("revenue");
            var added = batch.Events.Sum(placed => placed.Message.Total);
            tx.Set("revenue", new Total((earlier?.Amount ?? 0) + added));
        }, cancellationToken);
    }
    #endregion

    public sealed record Total(decimal Amount);

    public sealed record OrderPlacedV1(string OrderId, string CustomerId, long Cents);

    public sealed record OrderPaid(string OrderId);

    public sealed record Attempt(long Number);

    public sealed record LabelRequested(string OrderId);

    public sealed record OrderShipped(string OrderId);

    public sealed record RefundRequested(string OrderId);

    public interface IPaymentGateway
    {
        Task ChargeAsync(decimal amount, string idempotencyKey, CancellationToken cancellationToken);
    }

    public interface ICarrier
    {
        Task BookAsync(string orderId, CancellationToken cancellationToken);
    }
}
