using System.Collections.Concurrent;
using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Receives the pub/sub messages that wake the loops of a consumer. Messages can be lost, so each loop also polls.</summary>
internal sealed class WakeUps(GroupContext group)
{
    /// <summary>The message for new entries in a partition.</summary>
    public const string Entries = "entries";

    /// <summary>The message for a new scheduled event that is due before all others.</summary>
    public const string Schedule = "schedule";

    /// <summary>The message for a group that was paused, resumed or restarted.</summary>
    public const string State = "state";

    private const string Work = "subscribe";

    private static readonly TimeSpan s_retryPause = TimeSpan.FromSeconds(1);

    private readonly RedisChannel _channel = RedisChannel.Literal(StreamKeys.ChannelOf(group.Stream));
    private readonly string _retry = RetryOf(group.Options.Group);
    private readonly ConcurrentDictionary<string, TaskCompletionSource> _waiting = new(StringComparer.Ordinal);

    /// <summary>Gets or sets the callback that receives the id of an entry that an operator wants to retry now.</summary>
    public Action<string>? OnRetry { get; set; }

    /// <summary>Returns the start of the message that asks a group to retry an entry now. The entry id follows.</summary>
    public static string RetryOf(string groupName) => $"retry {groupName} ";

    /// <summary>Returns a task that the next such message completes. Call this before you ask Redis, so that you miss no message.</summary>
    public Task Next(string message)
    {
        var next = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _waiting[message] = next;
        return next.Task;
    }

    public void Wake(string message) => _waiting.GetValueOrDefault(message)?.TrySetResult();

    public Task RunAsync(CancellationToken stopping)
    {
        return Loop.KeepRunningAsync(
            s_retryPause, group.Clock, () => ListenAsync(stopping), e => group.Report(Work, e), stopping);
    }

    private async Task ListenAsync(CancellationToken stopping)
    {
        await group.Primary.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
        var primary = group.Primary;
        var connection = primary.Connection;
        using var watch = new SubscriptionWatch(connection, WakeAll, group.Logger);
        try
        {
            await connection.GetSubscriber().SubscribeAsync(_channel, OnMessage).WaitAsync(stopping)
                .ConfigureAwait(false);
            group.Clear(Work);
            WakeAll();
            await group.Deployment.WaitUntilMovedAsync(group.Stream, primary, stopping).ConfigureAwait(false);
        }
        finally
        {
            // Do not wait for the reply, because Redis may be unavailable.
            await connection.GetSubscriber().UnsubscribeAsync(_channel, OnMessage, CommandFlags.FireAndForget)
                .ConfigureAwait(false);
        }
    }

    private void OnMessage(RedisChannel channel, RedisValue message)
    {
        var text = message.ToString();
        Wake(text);
        if (text.StartsWith(_retry, StringComparison.Ordinal))
        {
            OnRetry?.Invoke(text[_retry.Length..]);
        }
    }

    private void WakeAll()
    {
        foreach (var message in _waiting.Keys)
        {
            Wake(message);
        }
    }
}
