using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// A subscription to a channel. Disposing it cancels the running handler and drops the messages that are still in the
/// buffer.
/// </summary>
/// <param name="deployment">The deployment.</param>
/// <param name="slotKey">The key whose shard has the subscription.</param>
/// <param name="channel">The channel.</param>
/// <param name="dispatcher">Calls the handler.</param>
/// <param name="logger">The logger.</param>
internal sealed class ChannelSubscription<T>(
    RedisDeployment deployment,
    RedisKey slotKey,
    ChannelType channel,
    ChannelDispatcher<T> dispatcher,
    ILogger logger)
    : IAsyncDisposable
    where T : class
{
    private static readonly TimeSpan s_stopTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromMilliseconds(50);

    private readonly ChannelBuffer _buffer = new(channel.Capacity);
    private readonly CancellationTokenSource _ending = new();
    private IConnectionMultiplexer? _connection;
    private SubscriptionWatch? _watch;
    private ChannelMessageQueue? _queue;
    private Task _handling = Task.CompletedTask;
    private Task _following = Task.CompletedTask;

    /// <summary>Subscribes to the channel, and returns after the server has confirmed the subscription.</summary>
    public async Task BeginAsync()
    {
        await SubscribeAsync(Connect(), isResubscription: false).ConfigureAwait(false);
        if (_ending.IsCancellationRequested)
        {
            // The caller disposed the subscription in the meantime.
            await LeaveAsync(_queue).ConfigureAwait(false);
            return;
        }

        _handling = Background.Run(HandleAllAsync);
        if (deployment.IsCluster)
        {
            _following = Background.Start(FollowAsync);
        }
    }

    public async ValueTask DisposeAsync()
    {
        if (_ending.IsCancellationRequested)
        {
            return;
        }

        await _ending.CancelAsync().ConfigureAwait(false);
        await _following.WaitAsync(s_stopTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await LeaveAsync(_queue).ConfigureAwait(false);
        await _handling.WaitAsync(s_stopTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private IConnectionMultiplexer Connect() => deployment.PrimaryOf(slotKey).Connection;

    private void ReportInterruption() => _buffer.AddGap(ChannelGapReason.Interrupted, 0);

    private async Task SubscribeAsync(IConnectionMultiplexer connection, bool isResubscription)
    {
        _watch = new SubscriptionWatch(connection, ReportInterruption, logger);
        _connection = connection;

        // StackExchange.Redis keeps the order of messages, but its queue has no size limit. Move messages to the
        // limited buffer immediately.
        var queue = await OpenQueueAsync(connection.GetSubscriber()).ConfigureAwait(false);
        if (isResubscription)
        {
            ReportInterruption();
        }

        queue.OnMessage(Receive);
        _queue = queue;
    }

    /// <summary>Subscribes with a placeholder first, and adds the queue only after the server's confirmation.</summary>
    /// <remarks>
    /// StackExchange.Redis keeps the queue of a failed call, but does not return it. Without the placeholder, that queue would collect
    /// all messages after the outage, and nobody could remove it.
    /// </remarks>
    private async Task<ChannelMessageQueue> OpenQueueAsync(ISubscriber subscriber)
    {
        try
        {
            await subscriber.SubscribeAsync(channel.Channel, Ignore, CommandFlags.DemandMaster).ConfigureAwait(false);
            return await subscriber.SubscribeAsync(channel.Channel, CommandFlags.DemandMaster).ConfigureAwait(false);
        }
        finally
        {
            await subscriber.UnsubscribeAsync(channel.Channel, Ignore, CommandFlags.FireAndForget)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        static void Ignore(RedisChannel name, RedisValue message)
        {
            // The subscription has not begun yet.
        }
    }

    private void Receive(ChannelMessage message)
    {
        if (ChannelEnvelope.IsOfOtherDatabase(channel, message.Message))
        {
            return;
        }

        if (!_buffer.Add(message.Message))
        {
            ChannelMetrics.Received.AddSafely(1, ChannelMetrics.Outcome(channel.Name, "dropped"));
        }
    }

    /// <summary>
    /// Subscribes again whenever the channel moves to another node, and reports a gap, because messages may have been
    /// lost. Also reports a gap after the interruption of any other shard.
    /// </summary>
    [SuppressMessage("Design", "CA1031", Justification = "Every failure is retried.")]
    private async Task FollowAsync()
    {
        using var shards = new ShardWatch(deployment, ReportInterruption, logger);
        while (!_ending.IsCancellationRequested)
        {
            var nextCheck = deployment.Cluster.SlotMapChanged;
            try
            {
                var connection = Connect();
                if (connection != _connection)
                {
                    var former = _queue;
                    _queue = null;
                    await LeaveAsync(former).ConfigureAwait(false);
                    await SubscribeAsync(connection, isResubscription: true).ConfigureAwait(false);
                }

                if (!shards.TryUpdate(connection))
                {
                    nextCheck = Task.Delay(s_retryInterval);
                }
            }
            catch (Exception e)
            {
                logger.LogDebug(
                    e,
                    "Could not subscribe to channel {Channel} again after it moved to another node. "
                    + "This will be retried.",
                    channel.Name);
                await LeaveAsync(null).ConfigureAwait(false);
                _connection = null;
                nextCheck = Task.Delay(s_retryInterval);
            }

            await nextCheck.WaitAsync(_ending.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task HandleAllAsync()
    {
        while (!_ending.IsCancellationRequested)
        {
            await dispatcher.HandleNextAsync(_buffer, _ending.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task LeaveAsync(ChannelMessageQueue? queue)
    {
        _watch?.Dispose();
        if (queue is null)
        {
            return;
        }

        try
        {
            await queue.UnsubscribeAsync().WaitAsync(s_stopTimeout).ConfigureAwait(false);
        }
        catch (Exception e) when (e is ObjectDisposedException or TimeoutException || e.IsRedisError())
        {
            logger.LogDebug(
                e,
                "Could not unsubscribe from {Channel}. The subscription ends when its connection closes.",
                channel.Name);
        }
    }
}
