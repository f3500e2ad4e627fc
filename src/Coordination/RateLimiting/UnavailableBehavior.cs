namespace AspireRedis.Coordination;

/// <summary>Specifies what a limiter does while Redis is unavailable.</summary>
public enum UnavailableBehavior
{
    /// <summary>
    /// Each instance enforces its own limit with <see cref="RedisRateLimit.LocalShare"/> of the permits. Callers are not
    /// queued.
    /// </summary>
    LocalLimit = 0,

    /// <summary>The limiter rejects all callers.</summary>
    Refuse,
}
