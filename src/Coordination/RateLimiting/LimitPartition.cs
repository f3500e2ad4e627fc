namespace AspireRedis.Coordination;

/// <summary>One partition of a limit, and the services that its limiter needs.</summary>
/// <param name="Limit">The limit.</param>
/// <param name="Key">The prefix of the partition's keys.</param>
/// <param name="Availability">Returns the availability of the shard that has the keys now.</param>
/// <param name="Locals">The limits that apply while Redis is unavailable.</param>
/// <param name="Clock">The clock.</param>
internal sealed record LimitPartition(
    RedisRateLimit Limit,
    string Key,
    Func<RedisAvailability> Availability,
    LocalLimits Locals,
    TimeProvider Clock);
