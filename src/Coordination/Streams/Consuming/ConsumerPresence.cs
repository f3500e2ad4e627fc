using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Registers this instance as running, and reports an error if another running instance has the same consumer name.</summary>
/// <remarks>
/// Instances with the same name would claim each other's entries at every reconnect, and handle events twice. An earlier process with this
/// name causes no error after it has ended, because it no longer renews its registration.
/// </remarks>
internal sealed class ConsumerPresence(GroupContext group)
{
    private static readonly RedisScript s_register
        = RedisScript.Load<ConsumerPresence>("register-consumer", repeatable: true);

    private readonly string _instance = Guid.NewGuid().ToString("N");
    private readonly string _key = StreamKeys.InstancesOf(group.Stream, group.Options.Group);
    private long _since;
    private bool _isShared;

    /// <summary>
    /// Registers the instance for the duration of MinIdle. This method runs every third of that time, so two calls can fail.
    /// </summary>
    public async Task RegisterAsync(CancellationToken cancellationToken)
    {
        RedisValue[] arguments = [_instance, group.Consumer, (long)group.Options.MinIdle.TotalMilliseconds, _since];
        var reply = await group.Deployment.EvaluateAsync(s_register, [_key], arguments, cancellationToken)
            .ConfigureAwait(false);
        if (_since == 0)
        {
            _since = (long)reply[0];
        }

        var others = (long)reply[1];
        if (others > 0 && !_isShared)
        {
            StreamMetrics.SharedNames.Add(1, group.Tags);
            group.Logger.LogError(
                "{Count} other instances are running as consumer {Consumer} of group {Group} of {Stream}, "
                + "so events are handled more than once. Give each instance a unique name.",
                others, group.Consumer, group.Options.Group, group.Stream);
        }

        _isShared = others > 0;
    }

    public Task RemoveAsync(CancellationToken cancellationToken)
        // In a cluster, this key can be in another slot than the stream, so a script on the stream cannot delete it.
        => group.Deployment.RunAsync(
            _key, database => database.HashDeleteAsync(_key, _instance, CommandFlags.DemandMaster), repeatable: true,
            cancellationToken);
}
