using AspireRedis.AspNetCore.Idempotency;

namespace AspireRedis.Coordination;

/// <summary>Provides extension methods that configure where idempotency keys are stored.</summary>
public static class IdempotencyBuilderExtensions
{
    /// <summary>
    /// Spreads the application's idempotency keys over partitions. Without this call, they are in the default
    /// partition.
    /// </summary>
    /// <remarks>
    /// <see cref="IIdempotentRequest.Id"/> belongs to the partition of its key. If a record has this id and the same
    /// partitions, it can therefore change together with the key. If you switch to other partitions, all earlier keys
    /// count as new.
    /// </remarks>
    /// <param name="redis">The first deployment that <c>AddRedisCoordination</c> has added.</param>
    /// <param name="partitions">The partitions; null for the default partition.</param>
    public static RedisCoordinationBuilder PartitionIdempotencyKeys(
        this RedisCoordinationBuilder redis,
        Partitions? partitions)
    {
        ArgumentNullException.ThrowIfNull(redis);
        return redis.Record<IdempotencyClaim>(record =>
        {
            // A record type has the same partitions in all applications, but each application chooses those of its own
            // keys.
            record.Options.Name = partitions is null ? null : $"idempotency-claim:{partitions.Name}";
            record.Options.Partitions = partitions;
        });
    }
}
