namespace AspireRedis.Coordination.Tests.Support;

internal static class LimitInspection
{
    /// <summary>
    /// Returns the limit with a long decision timeout. Otherwise, the limiter might make decisions without Redis on a busy machine.
    /// </summary>
    public static T Patient<T>(this T limit)
        where T : RedisRateLimit
        => (T)(limit with { DecisionTimeout = TimeSpan.FromSeconds(5) });

    /// <summary>Returns the keys of all partitions of a policy.</summary>
    public static async Task<List<string>> KeysOfLimitsAsync(this TestClient client, string policy)
    {
        List<string> keys = [];
        await foreach (var key in client.Shard.Server.KeysAsync(pattern: $"ratelimit:{policy}:*", pageSize: 1000))
        {
            keys.Add(key!);
        }
        return keys;
    }
}
