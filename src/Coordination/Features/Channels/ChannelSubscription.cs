using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// A subscription to a channel. Disposing it cancels the running handler and drops the messages that are still in the
/// buffer.
/// </summary>
/// <param name="connect">A function that returns the connection to the node that has the channel.</param>
/// <param name="whenMoved">
/// A function that returns a task, which completes when the channel may have moved to another node. Null if the channel
/// never moves.
/// </param>
/// <param name="channel">The channel.</param>
/// <param name="dispatcher">Calls the handler.</param>
/// <param name="logger">The logger.</param>
internal sealed class ChannelSubscription<T>(
    Func<IConnectionMultiplexer> connect,
    Func<Task>? whenMoved,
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
        await SubscribeAsync(connect(), isResubscription: false).ConfigureAwait(false);
        if (_ending.IsCancellationRequested)
        {
            // The caller disposed the subscription in the meantime.
            await LeaveAsync(_queue).ConfigureAwait(false);
            return;
        }

        _handling = Background.Run(HandleAllAsync);
        if (whenMoved is not null)
        {
            _following = Background.Run(() => FollowAsync(whenMoved));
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

    private async Task SubscribeAsync(IConnectionMultiplexer connection, bool isResubscription)
    {
        _watch = new SubscriptionWatch(connection, () => _buffer.AddGap(ChannelGapReason.Interrupted, 0), logger);
        _connection = connection;

        // StackExchange.Redis keeps the order of messages, but its queue has no size limit. Move messages to the
        // limited buffer immediately.
        var queue = await connection.GetSubscriber().SubscribeAsync(channel.Channel, CommandFlags.DemandMaster)
            .ConfigureAwait(false);
        if (isResubscription)
        {
            _buffer.AddGap(ChannelGapReason.Interrupted, 0);
        }

        queue.OnMessage(Receive);
        _queue = queue;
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
    /// lost.
    /// </summary>
    [SuppressMessage("Design", "CA1031", Justification = "Every failure is retried.")]
    private async Task FollowAsync(Func<Task> moved)
    {
        while (!_ending.IsCancellationRequested)
        {
            var nextCheck = moved();
            try
            {
                var connection = connect();
                if (connection != _connection)
                {
                    var former = _queue;
                    _queue = null;
                    await LeaveAsync(former).ConfigureAwait(false);
                    await SubscribeAsync(connection, isResubscription: true).ConfigureAwait(false);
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

            await Task.WhenAny(nextCheck, Task.Delay(Timeout.Infinite, _ending.Token)).ConfigureAwait(false);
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
