using System.Diagnostics;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Sends and receives channel messages through the shared connection.</summary>
internal sealed class RedisChannels(RedisDeployment deployment, ChannelTypes types, TimeProvider clock, ILogger<RedisChannels> logger)
    : IChannels
{
    public async Task BroadcastAsync<T>(T message, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(message);

        var type = types.Of(typeof(T));
        var (payload, span) = type.Prepare(message, Activity.Current);
        try
        {
            var key = SlotKeyOf(type);
            await ValueLimit.CheckAsync(deployment.PrimaryOf(key), [payload], cancellationToken).ConfigureAwait(false);
            await deployment.RunAsync(
                key,
                database => database.PublishAsync(type.Channel, payload, CommandFlags.DemandMaster),
                repeatable: false,
                cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            span.Fail(e);
            throw;
        }
        finally
        {
            span.EndDetached();
        }
    }

    public async Task<IAsyncDisposable> SubscribeAsync<T>(
        IChannelHandler<T> handler,
        CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(handler);

        var type = types.Of(typeof(T));
        await deployment.WaitUntilStartedAsync(cancellationToken).ConfigureAwait(false);
        await deployment.Admission.WaitAsync(RedisPrimary.DefaultRetryTimeout, cancellationToken).ConfigureAwait(false);

        // Every node receives the messages of a channel. Its subscription follows a slot anyway,
        // because a shard without slots may leave the cluster.
        var subscription = new ChannelSubscription<T>(
            deployment,
            SlotKeyOf(type),
            type,
            new ChannelDispatcher<T>(type, handler, clock, logger),
            logger);
        try
        {
            await subscription.BeginAsync().WaitAsync(RedisPrimary.DefaultRetryTimeout, cancellationToken)
                .ConfigureAwait(false);
            return subscription;
        }
        catch (Exception e)
        {
            await subscription.DisposeAsync().ConfigureAwait(false);
            var isOutage = e is TimeoutException || RedisFailure.Of(e) != RedisFailureKind.Final;
            if (isOutage && !cancellationToken.IsCancellationRequested)
            {
                // The server may still confirm the subscription later. Such a subscription does no harm, because it has
                // no handler.
                throw new RedisUnavailableException(e);
            }

            throw;
        }
    }

    // StackExchange.Redis adds the channel prefix, so the slot depends on the prefix too.
    private RedisKey SlotKeyOf(ChannelType type) => deployment.ChannelPrefix + type.Channel;
}
