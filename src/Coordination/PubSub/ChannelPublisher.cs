using System.Diagnostics;
using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Publishes messages to channels. Each message includes an id, the time of publication and the trace context.</summary>
/// <remarks>Safe for concurrent use.</remarks>
public sealed class ChannelPublisher
{
    private readonly RedisDeployment _deployment;
    private readonly TimeProvider _clock;

    /// <summary>Initializes the publisher. It connects on first use.</summary>
    /// <param name="deployment">The Redis deployment that has the channels.</param>
    /// <param name="clock">The clock for the time of publication; null for the system clock.</param>
    public ChannelPublisher(RedisDeployment deployment, TimeProvider? clock = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);
        _deployment = deployment;
        _clock = clock ?? TimeProvider.System;
    }

    /// <summary>
    /// Publishes a message to the current subscribers. Clients that are disconnected or subscribe later do not receive it. If the reply is
    /// lost, the message is not sent again.
    /// </summary>
    /// <param name="topic">The channel.</param>
    /// <param name="value">The message.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. After a cancellation, the message may still be published.
    /// </param>
    /// <returns>
    /// The number of connections that received the message from the primary. In a Redis Cluster, connections to other nodes are not
    /// counted.
    /// </returns>
    /// <exception cref="RedisUnavailableException">No primary accepted the command in time; the message was not published.</exception>
    /// <exception cref="RedisOutcomeUnknownException">The reply was lost; the message may have been published.</exception>
    /// <exception cref="RedisServerException">
    /// Redis rejected the message, for example because the user has no permission for the channel.
    /// </exception>
    public async Task<long> PublishAsync<T>(ChannelTopic<T> topic, T value, CancellationToken cancellationToken = default)
        where T : class
    {
        using var publication = Prepare(topic, value);
        try
        {
            // StackExchange.Redis adds the channel prefix, so the slot depends on the prefix too.
            return await _deployment.RunAsync(topic.IsSharded ? _deployment.ChannelPrefix + topic.Name : topic.Name,
                database => database.PublishAsync(topic.Channel, publication.Message, CommandFlags.DemandMaster), repeatable: false,
                cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            publication.Failed(e);
            throw;
        }
    }

    /// <summary>Prepares a message for your own Lua script to publish; see <see cref="ChannelPublication"/>.</summary>
    /// <param name="topic">The channel.</param>
    /// <param name="value">The message.</param>
    public ChannelPublication Prepare<T>(ChannelTopic<T> topic, T value)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(topic);
        ArgumentNullException.ThrowIfNull(value);
        var at = _clock.GetUtcNow();
        var id = Guid.CreateVersion7(at).ToString();
        var activity = CoordinationDiagnostics.ActivitySource.HasListeners()
            ? CoordinationDiagnostics.ActivitySource.StartActivity($"send {topic.Name}", ActivityKind.Producer)
            : null;
        activity?.SetTag("messaging.system", "redis");
        activity?.SetTag("messaging.operation.type", "send");
        activity?.SetTag("messaging.operation.name", topic.IsSharded ? "SPUBLISH" : "PUBLISH");
        activity?.SetTag("messaging.destination.name", topic.Name);
        activity?.SetTag("messaging.message.id", id);
        // If nothing listens to the spans of this library, the message carries the caller's trace context.
        return new ChannelPublication(activity, _deployment.ChannelPrefix + topic.Name,
            ChannelEnvelope.Write(topic, value, id, at, activity ?? Activity.Current), id);
    }
}

/// <summary>
/// A message that your Lua script publishes when it changes data. The script calls <c>redis.call('PUBLISH', channel, message)</c>, or
/// <c>SPUBLISH</c> for a sharded channel. Dispose the object after the script has run, to end the trace span.
/// </summary>
public sealed class ChannelPublication : IDisposable
{
    private readonly Activity? _activity;

    internal ChannelPublication(Activity? activity, RedisValue channel, RedisValue message, string messageId)
    {
        _activity = activity;
        Channel = channel;
        Message = message;
        MessageId = messageId;
    }

    /// <summary>Gets the name of the channel, including the channel prefix of the connection.</summary>
    public RedisValue Channel { get; }

    /// <summary>Gets the message to publish.</summary>
    public RedisValue Message { get; }

    /// <summary>Gets the id of the message.</summary>
    public string MessageId { get; }

    /// <summary>Marks the trace span as failed.</summary>
    public void Failed(Exception exception)
    {
        ArgumentNullException.ThrowIfNull(exception);
        _activity.Fail(exception);
    }

    /// <summary>Ends the trace span.</summary>
    public void Dispose() => _activity?.Dispose();
}
