using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/channels.md.</summary>
internal static class ChannelSnippets
{
    public static async Task UseAsync(IHostApplicationBuilder builder, IChannels channels)
    {
        #region channel-use
        builder.AddRedisCoordination()
            .AddChannelHandler<PriceChanged, PriceBoard>();

        // Inject IChannels. In a transaction, call tx.Broadcast instead.
        await channels.BroadcastAsync(new PriceChanged("chair"));
        #endregion
    }

    #region channel
    [RedisName("price-changed")]
    internal sealed record PriceChanged(string Sku);

    internal sealed class PriceBoard(PriceCache cache) : IChannelHandler<PriceChanged>
    {
        public Task HandleAsync(PriceChanged message, CancellationToken cancellationToken)
        {
            return cache.RemoveAsync(message.Sku);
        }

        public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
        {
            // Messages may have been lost, so any cached price may be stale.
            return cache.ClearAsync();
        }
    }
    #endregion

    internal abstract class PriceCache
    {
        public abstract Task RemoveAsync(string sku);

        public abstract Task ClearAsync();
    }
}
