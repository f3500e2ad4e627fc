using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/channels.md.</summary>
internal static partial class ChannelSnippets
{
    public static async Task UseAsync(
        ChannelPublisher publisher, ChannelSubscriber subscriber, RedisDeployment redis, RedisScript script, RedisKey[] keys,
        PriceBoard board, CancellationToken cancellationToken)
    {
        #region channel-use
        await using var subscription = await subscriber.SubscribeAsync(Prices.Changed, board, cancellationToken: cancellationToken);
        await publisher.PublishAsync(Prices.Changed, new PriceChanged("chair"), cancellationToken);

        // Or publish in your own script, together with the change: redis.call('PUBLISH', ARGV[1], ARGV[2]).
        using var prepared = publisher.Prepare(Prices.Changed, new PriceChanged("chair"));
        await redis.EvaluateAsync(script, keys, [prepared.Channel, prepared.Message], cancellationToken);
        #endregion
    }

    public static async Task FollowAsync(RedisDeployment redis, CancellationToken cancellationToken)
    {
        #region tail
        var tail = new StreamTail(redis, "products:changes");
        await foreach (var batch in tail.ReadAsync(cancellationToken))
        {
            // If batch.StartsAnew is true, discard the entries of earlier batches.
        }
        #endregion
    }

    #region channel
    internal sealed record PriceChanged(string Sku);

    internal static class Prices
    {
        public static ChannelTopic<PriceChanged> Changed { get; } = new("prices:changed", "price-changed", PriceJson.Default.PriceChanged);
    }

    internal sealed class PriceBoard : IChannelHandler<PriceChanged>
    {
        public Task HandleAsync(ChannelMessage<PriceChanged> message, CancellationToken cancellationToken)
            => LookAtAsync(message.Value.Sku);

        // It is unknown which messages were lost, so check everything.
        public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken) => LookAtAsync("*");

        private static Task LookAtAsync(string sku) => Task.CompletedTask;
    }
    #endregion

    [JsonSerializable(typeof(PriceChanged))]
    internal sealed partial class PriceJson : JsonSerializerContext;
}
