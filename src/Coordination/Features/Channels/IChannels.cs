using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Broadcasts messages to all current subscribers. Each message type has its own channel.</summary>
/// <remarks>
/// Redis does not store messages. Use a channel to announce a change, and store the change itself in a record or an
/// event. To broadcast only if a transaction commits, use <c>IRedisTransaction.Broadcast</c>. Safe for concurrent use.
/// </remarks>
public interface IChannels
{
    /// <summary>Broadcasts a message. If the reply is lost, the message is not sent again.</summary>
    /// <param name="message">The message.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. A cancelled call may still send the message.
    /// </param>
    /// <exception cref="RedisUnavailableException">
    /// No primary accepted the message in time. It was not sent.
    /// </exception>
    /// <exception cref="RedisOutcomeUnknownException">The reply was lost. The message may have been sent.</exception>
    /// <exception cref="RedisServerException">
    /// Redis rejected the message, for example because a permission is missing.
    /// </exception>
    Task BroadcastAsync<T>(T message, CancellationToken cancellationToken = default)
        where T : class;

    /// <summary>
    /// Subscribes until the result is disposed. After a lost connection, the library subscribes again and reports a
    /// gap. For the lifetime of a host, use <c>AddChannelHandler</c> instead.
    /// </summary>
    /// <param name="handler">The handler. It receives the messages in the order in which the server sends them.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. It cancels only this call.
    /// </param>
    /// <returns>The subscription. Disposing it cancels the running handler, and waits up to 5 s for it.</returns>
    /// <exception cref="RedisUnavailableException">The server did not confirm the subscription in time.</exception>
    /// <exception cref="RedisServerException">
    /// Redis rejected the subscription, for example because a permission is missing.
    /// </exception>
    Task<IAsyncDisposable> SubscribeAsync<T>(IChannelHandler<T> handler, CancellationToken cancellationToken = default)
        where T : class;
}
