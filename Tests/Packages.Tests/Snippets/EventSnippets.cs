using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the example events in README.md and docs/streams.md.</summary>
internal static partial class EventSnippets
{
    #region event
    internal sealed record OrderPlaced(string OrderId, string CustomerId, decimal Total)
    {
        // EventJson is a source-generated JsonSerializerContext.
        public static StreamTopic<OrderPlaced> Topic { get; } =
            new(key: "orders", eventType: "order-placed", schemaVersion: 1, EventJson.Default.OrderPlaced);
    }
    #endregion

    #region handler
    internal sealed class PaymentHandler(PaymentGateway gateway) : IStreamHandler<OrderPlaced>
    {
        public async Task<HandlerResult> HandleAsync(StreamMessage<OrderPlaced> message, CancellationToken cancellationToken)
        {
            await gateway.ChargeAsync(message.Value, idempotencyKey: message.EventId, cancellationToken);
            return HandlerResult.Handled;
        }
    }
    #endregion

    [JsonSerializable(typeof(OrderPlaced))]
    internal sealed partial class EventJson : JsonSerializerContext;

    internal abstract class PaymentGateway
    {
        public abstract Task ChargeAsync(OrderPlaced order, string idempotencyKey, CancellationToken cancellationToken);
    }
}
