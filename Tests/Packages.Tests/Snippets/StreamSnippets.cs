using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;
using static AspireRedis.Packages.Tests.Snippets.EventSnippets;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/streams.md.</summary>
internal static class StreamSnippets
{
    public static async Task AppendAsync(StreamProducer producer, OrderPlaced value, OrderPlaced[] values)
    {
        #region append
        // Append one event, up to 10,000 (all or none), or one in your own script together with the state change.
        await producer.AppendAsync(OrderPlaced.Topic, value);
        await producer.AppendAsync(OrderPlaced.Topic, values);
        using var append = producer.PrepareAppend(OrderPlaced.Topic, value);   // append.Fields go to your script
        #endregion
    }

    public static void Consume(IServiceCollection services)
    {
        #region consume
        services.AddConsumerGroup<OrderPlaced, PaymentHandler>(OrderPlaced.Topic, "payments", (options, provider) =>
        {
            options.OrderBy = order => order.CustomerId;   // optional
        });
        #endregion
    }

    internal sealed class OrderHandler(Inbox inbox, StreamProducer producer, RedisScript script, RedisKey[] keys, RedisValue[] arguments)
        : IStreamHandler<OrderPlaced>
    {
        public async Task<HandlerResult> HandleAsync(StreamMessage<OrderPlaced> message, CancellationToken cancellationToken)
        {
            using var append = producer.PrepareAppend(OrderPlaced.Topic, message.Value);
            #region inbox
            // One script changes the state, appends further events and acknowledges this one, so the effect happens only once.
            await inbox.CommitAsync(message, script, keys, arguments, [append], Durability.Replica, cancellationToken);
            return HandlerResult.Acknowledged;
            #endregion
        }
    }
}
