using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The retention periods that the publishers of a stream have stored in Redis. Safe for concurrent use.</summary>
/// <remarks>A consumer must not use its own default, because it would delete events that a publisher wants to keep.</remarks>
/// <param name="deployment">The Redis deployment.</param>
/// <param name="service">The name of this service. Each service has one period, which its later versions replace.</param>
internal sealed class StoredRetention(RedisDeployment deployment, string service)
{
    private static readonly RedisScript s_store = RedisScript.Load<StoredRetention>("store-retention", repeatable: true);

    public Task StoreAsync(EventStream stream, CancellationToken cancellationToken)
    {
        RedisValue[] arguments = [service, (long)stream.RetentionPeriod.TotalMilliseconds];
        return deployment.EvaluateAsync(s_store, [StreamKeys.RetentionOf(stream.Name)], arguments, cancellationToken);
    }

    /// <summary>Returns the longest period; null if no publisher has stored one.</summary>
    public async Task<TimeSpan?> ReadAsync(EventStream stream, CancellationToken cancellationToken)
    {
        var key = StreamKeys.RetentionOf(stream.Name);
        var periods = await deployment.RunAsync(
            key,
            database => database.HashValuesAsync(key, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        return periods.Length == 0 ? null : TimeSpan.FromMilliseconds(periods.Max(period => (long)period));
    }
}
