using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Queue;

/// <summary>Receives the messages with which scripts announce work in one partition of a stream.</summary>
/// <param name="deployment">The deployment.</param>
/// <param name="part">The partition.</param>
/// <param name="group">The group whose work matters; null for all groups.</param>
/// <param name="logger">The logger.</param>
internal sealed class StreamWakeUps(RedisDeployment deployment, StreamPart part, string? group, ILogger logger)
{
    /// <summary>Listens until the partition moves to another shard.</summary>
    /// <param name="wake">Called for each message, and whenever messages may have been lost.</param>
    /// <param name="onSubscribed">Called when the server has confirmed the subscription.</param>
    /// <param name="stopped">The token that ends the subscription.</param>
    public async Task ListenAsync(Action wake, Action onSubscribed, CancellationToken stopped)
    {
        await deployment.WaitUntilActiveAsync(stopped).ConfigureAwait(false);
        var primary = await deployment.PrimaryOfAsync([part.Key], stopped).ConfigureAwait(false);
        var subscriber = primary.Connection.GetSubscriber();
        var channel = RedisChannel.Literal(StreamKeys.ChannelOf(part.Key));
        RedisValue forThisGroup = $"group {group}";
        using var watch = new SubscriptionWatch(primary.Connection, wake, logger);
        try
        {
            await subscriber.SubscribeAsync(channel, OnMessage).WaitAsync(stopped).ConfigureAwait(false);
            onSubscribed();
            wake();
            await deployment.WaitUntilMovedAsync(part.Key, primary, stopped).ConfigureAwait(false);
        }
        finally
        {
            // Do not wait for the reply, because Redis may be unavailable.
            await subscriber.UnsubscribeAsync(channel, OnMessage, CommandFlags.FireAndForget).ConfigureAwait(false);
        }

        void OnMessage(RedisChannel _, RedisValue message)
        {
            if (group is null || !message.StartsWith("group "u8) || message == forThisGroup)
            {
                wake();
            }
        }
    }
}
