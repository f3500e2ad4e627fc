using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Adds the wait for the replicas to each attempt that <see cref="CommandRunner"/> makes for one script call.</summary>
internal interface IDurableCall
{
    /// <summary>Gets the time for which failed attempts are retried.</summary>
    TimeSpan RetryTimeout { get; }

    /// <summary>Calls <paramref name="sendAsync"/> at most once, and returns its result when the write is durable.</summary>
    Task<RedisResult> AttemptAsync(RedisPrimary primary, Func<IDatabase, Task<RedisResult>> sendAsync);
}
