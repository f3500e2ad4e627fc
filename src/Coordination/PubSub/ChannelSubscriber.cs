using AspireRedis.Coordination.Failover;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Subscribes to channels through the shared connection.</summary>
/// <remarks>Safe for concurrent use.</remarks>
public sealed class ChannelSubscriber
{
    private readonly RedisDeployment _deployment;
    private readonly ILogger _logger;

    /// <summary>Initializes the subscriber. It connects on first use.</summary>
    /// <param name="deployment">The Redis deployment that has the channels.</param>
    /// <param name="logger">The logger; null to disable logging.</param>
    public ChannelSubscriber(RedisDeployment deployment, ILogger<ChannelSubscriber>? logger = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);
        _deployment = deployment;
        _logger = logger ?? NullLogger<ChannelSubscriber>.Instance;
    }

    /// <summary>
    /// Subscribes to a channel until the subscription is disposed. After a connection loss, the library subscribes again at the current
    /// primary, and reports a gap to the handler.
    /// </summary>
    /// <param name="topic">The channel.</param>
    /// <param name="handler">The message handler. It receives the messages in the order in which the server sends them.</param>
    /// <param name="options">The options; null for the defaults.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. It cancels only this call, not the subscription.
    /// </param>
    /// <returns>The subscription. It receives all messages that are published from now on.</returns>
    /// <exception cref="ArgumentOutOfRangeException">An option is out of range.</exception>
    /// <exception cref="RedisUnavailableException">The server did not confirm the subscription in time.</exception>
    /// <exception cref="RedisServerException">
    /// Redis rejected the subscription, for example because the user has no permission for the channel.
    /// </exception>
    public async Task<ChannelSubscription> SubscribeAsync<T>(ChannelTopic<T> topic, IChannelHandler<T> handler,
        ChannelSubscriptionOptions? options = null, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(topic);
        ArgumentNullException.ThrowIfNull(handler);
        options ??= new ChannelSubscriptionOptions();
        options.Validate();
        // In a cluster, messages in a sharded channel reach only the nodes of its shard. Other messages reach all nodes.
        var subscription = topic.IsSharded
            ? new ChannelSubscription<T>(() => _deployment.PrimaryOf(_deployment.ChannelPrefix + topic.Name).Connection,
                _deployment.IsCluster ? () => _deployment.SlotMapChanged : null, topic, handler, options, _logger)
            : new ChannelSubscription<T>(() => _deployment.Connection, whenMoved: null, topic, handler, options, _logger);
        try
        {
            await subscription.BeginAsync().WaitAsync(RedisPrimary.RetryTimeout, cancellationToken).ConfigureAwait(false);
            return subscription;
        }
        catch (Exception e)
        {
            await subscription.DisposeAsync().ConfigureAwait(false);
            if (!cancellationToken.IsCancellationRequested && (e is TimeoutException || RedisFailure.Of(e) != RedisFailureKind.Final))
            {
                // The server may still confirm the subscription later. Such a subscription does no harm, because it has no handler.
                throw new RedisUnavailableException(e);
            }
            throw;
        }
    }
}

/// <summary>The options of a subscription.</summary>
public sealed class ChannelSubscriptionOptions
{
    /// <summary>
    /// Gets or sets the maximum number of messages that can wait for the handler. Default 1,000. When this number or a total of 16 MB is
    /// reached, new messages are dropped. The handler receives their number in a gap (<see cref="ChannelGapReason.Overflow"/>).
    /// </summary>
    public int Capacity { get; set; } = 1_000;

    internal void Validate() => ArgumentOutOfRangeException.ThrowIfLessThan(Capacity, 1, nameof(Capacity));
}
