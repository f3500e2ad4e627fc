using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Receives the pub/sub messages that wake waiters in this instance. The first waiter opens the subscription,
/// which then stays open. Safe for concurrent use.
/// </summary>
/// <param name="deployment">The deployment, whose channel prefix applies to all channels.</param>
/// <param name="providerId">The first 32 characters of the owner ids that use this channel.</param>
/// <param name="onWake">Called for each message, with the owner id of the waiter.</param>
/// <param name="onRestored">
/// Called when the subscription is active again after an interruption. Messages may have been lost in the meantime.
/// </param>
/// <param name="logger">The logger.</param>
internal sealed class LeaseChannel(
    RedisDeployment deployment,
    string providerId,
    Action<string> onWake,
    Action onRestored,
    ILogger logger)
    : IAsyncDisposable
{
    private const string Prefix = "lease-wake:";

    private static readonly TimeSpan s_retryInterval = TimeSpan.FromSeconds(1);

    private readonly RedisChannel _channel = RedisChannel.Literal($"{Prefix}{providerId}");
    private readonly Lock _lock = new();
    private readonly CancellationTokenSource _stopping = new();
    private Subscription? _subscription;
    private Task? _following;

    public bool IsListening(IConnectionMultiplexer connection)
    {
        var subscription = Volatile.Read(ref _subscription);
        return subscription is not null
            && ReferenceEquals(subscription.Connection, connection)
            && subscription.Confirmed.IsCompletedSuccessfully;
    }

    /// <summary>Subscribes if necessary. The task completes when the server has confirmed the subscription.</summary>
    /// <exception cref="RedisUnavailableException">The server did not confirm the subscription.</exception>
    public Task ListenAsync(IConnectionMultiplexer connection)
    {
        lock (_lock)
        {
            var current = _subscription?.Connection ?? connection;
            if (deployment.IsCluster && current != connection && !IsServing(connection))
            {
                // The caller chose this shard before it lost its last slot. Nothing would move the subscription again.
                connection = current;
            }

            if (_subscription is null || !_subscription.IsUsableFor(connection))
            {
                _subscription?.Watch.Dispose();
                var watch = new SubscriptionWatch(connection, onRestored, logger);
                _subscription = new Subscription(connection, watch, SubscribeAsync(connection));
            }

            if (deployment.IsCluster)
            {
                _following ??= Background.Run(KeepFollowingAsync);
            }

            return _subscription.Confirmed;
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        if (_following is { } following)
        {
            await following.ConfigureAwait(false);
        }

        Subscription? subscription;
        lock (_lock)
        {
            subscription = _subscription;
            _subscription = null;
        }

        if (subscription is null)
        {
            return;
        }

        subscription.Watch.Dispose();
        try
        {
            await subscription.Connection.GetSubscriber().UnsubscribeAsync(_channel).ConfigureAwait(false);
        }
        catch (Exception e) when (e is ObjectDisposedException || e.IsRedisError())
        {
            logger.LogDebug(e, "Could not unsubscribe. The subscription ends when its connection closes.");
        }
    }

    private bool IsServing(IConnectionMultiplexer connection)
        => deployment.Primaries.Any(primary => primary.Connection == connection);

    private Task KeepFollowingAsync() => Loop.KeepRunningAsync(
        s_retryInterval,
        deployment.Clock,
        FollowAsync,
        e => logger.LogDebug(e, "Could not subscribe on another shard. This will be retried."),
        _stopping.Token);

    /// <summary>
    /// Moves the subscription if its shard has lost all slots, because the shard may leave the cluster. Every other
    /// shard receives the messages too. Returns after the next change of the slots.
    /// </summary>
    private async Task FollowAsync()
    {
        var changed = deployment.Cluster.SlotMapChanged;
        var current = Volatile.Read(ref _subscription)!;
        var isServing = IsServing(current.Connection);
        if (!isServing || current.Confirmed.IsFaulted)
        {
            var connection = isServing ? current.Connection : deployment.Connection;
            await ListenAsync(connection).WaitAsync(_stopping.Token).ConfigureAwait(false);
            onRestored();
        }

        await changed.WaitAsync(_stopping.Token).ConfigureAwait(false);
    }

    private async Task SubscribeAsync(IConnectionMultiplexer connection)
    {
        try
        {
            // Subscribe on the primary: the scripts run there, and PUBLISH counts only the subscribers that are
            // connected to the same server.
            await connection.GetSubscriber().SubscribeAsync(_channel, OnMessage, CommandFlags.DemandMaster)
                .ConfigureAwait(false);
        }
        catch (Exception e) when (RedisFailure.Of(e) != RedisFailureKind.Final)
        {
            // The lease has not been requested yet, so nothing has changed in Redis.
            throw new RedisUnavailableException(e);
        }
        catch (Exception e) when (PermissionDenied.Explain(e, $"{deployment.ChannelPrefix}{Prefix}*") is { } denied)
        {
            throw denied;
        }
    }

    /// <summary>Handles a message from <c>wake-waiter.lua</c>.</summary>
    private void OnMessage(RedisChannel channel, RedisValue owner) => onWake(owner.ToString());

    private sealed record Subscription(IConnectionMultiplexer Connection, SubscriptionWatch Watch, Task Confirmed)
    {
        public bool IsUsableFor(IConnectionMultiplexer connection)
            => ReferenceEquals(Connection, connection) && !Confirmed.IsFaulted && !Confirmed.IsCanceled;
    }
}
