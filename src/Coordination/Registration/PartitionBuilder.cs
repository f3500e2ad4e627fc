namespace AspireRedis.Coordination;

/// <summary>
/// Declares the types that live in the same partitions, so that one transaction can change them together.
/// </summary>
public sealed class PartitionBuilder
{
    private readonly RedisCoordinationBuilder _redis;

    internal PartitionBuilder(RedisCoordinationBuilder redis, Partitions partitions)
    {
        _redis = redis;
        Partitions = partitions;
    }

    /// <summary>Gets the partitions, for example to name a lock in one of them.</summary>
    public Partitions Partitions { get; }

    /// <summary>Adds a record type. The id of a record, up to its first slash, selects its partition.</summary>
    /// <param name="configure">Describes the type; null for the defaults.</param>
    public PartitionBuilder Record<T>(Action<RecordBuilder<T>>? configure = null)
        where T : class
    {
        _redis.Record<T>(record =>
        {
            ThrowIfElsewhere(typeof(T), record.Options.Partitions);
            record.Options.Partitions = Partitions;
            configure?.Invoke(record);
        });
        return this;
    }

    /// <summary>Adds an event type.</summary>
    /// <param name="partitionKey">Returns the key, such as an order id, that selects an event's partition.</param>
    /// <param name="configure">Configures the type; null for the defaults.</param>
    public PartitionBuilder Event<T>(Func<T, string> partitionKey, Action<EventOptions<T>>? configure = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(partitionKey);
        _redis.ConfigureEvent<T>(options =>
        {
            ThrowIfElsewhere(typeof(T), options.Partitions);
            options.Partitions = Partitions;
            options.PartitionKey = partitionKey;
            configure?.Invoke(options);
        });
        return this;
    }

    private void ThrowIfElsewhere(Type type, Partitions? earlier)
    {
        if (earlier is not null && earlier != Partitions)
        {
            throw new InvalidOperationException(
                $"{type} was added to both {earlier} and {Partitions}. Remove one of the calls.");
        }
    }
}
