using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Records in Redis which event types of a shared stream a group handles. During a rolling update, an old instance would otherwise skip the
/// events for which only the new instances have a handler.
/// </summary>
internal sealed class HandledTypes(
    RedisDeployment deployment,
    string stream,
    string group,
    IEnumerable<string> eventNames)
{
    /// <summary>The interval at which each instance must call <see cref="AnnounceAsync"/>.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromMinutes(1);

    /// <summary>The time for which Redis remembers an announcement.</summary>
    public static readonly TimeSpan Lifetime = 5 * Interval;

    private static readonly RedisScript s_announce
        = RedisScript.Load<HandledTypes>("announce-handlers", repeatable: true);

    public Task AnnounceAsync(CancellationToken cancellationToken)
    {
        RedisKey[] keys = [.. eventNames.Select(KeyOf)];
        return deployment.EvaluateAsync(s_announce, keys, [(long)Lifetime.TotalMilliseconds], cancellationToken);
    }

    /// <summary>Returns true if an instance of the group has recently had a handler for an event type.</summary>
    public Task<bool> ContainsAsync(string eventName, CancellationToken cancellationToken)
    {
        var key = KeyOf(eventName);
        return deployment.RunAsync(
            key,
            database => database.KeyExistsAsync(key, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken);
    }

    private RedisKey KeyOf(string eventName) => StreamKeys.HandlerOf(stream, group, eventName);
}
