namespace AspireRedis.Coordination;

/// <summary>The settings of an event type. All are optional.</summary>
/// <remarks>Publishers and handlers need the same name, stream and partitions.</remarks>
public class EventOptions
{
    internal EventOptions()
    {
    }

    /// <summary>
    /// Gets or sets the name that is stored with each event. The default is null, which uses the <see cref="RedisNameAttribute"/>.
    /// With a name from this option, this service may publish an event that another service owns.
    /// </summary>
    public string? Name { get; set; }

    /// <summary>
    /// Gets or sets the name of the stream. The default is <c>events:</c> followed by <see cref="Name"/>. Several event types can share a
    /// stream; a consumer group must then handle or skip each of them.
    /// </summary>
    public string? Stream { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether this is the type of the entries that other programs append with <c>XADD</c>. Only one
    /// type of a stream can have this option. The default is false. See docs/reference/other-clients.md.
    /// </summary>
    /// <remarks>
    /// Fields bind to properties regardless of case and underscores, and all metadata is optional. Each instance of a group checks
    /// each partition twice a second. This service also deletes the entries after the <see cref="RetentionPeriod"/>.
    /// </remarks>
    public bool AcceptsPlainEntries { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether the Redis key of the stream is exactly its name. The default is false, which adds the
    /// hash tag of a partition. Use true only if another program dictates the key, and set it in each service.
    /// </summary>
    /// <remarks>
    /// Such a stream has no partitions, and a transaction that publishes to it can change nothing else. Its handlers commit in the
    /// default partition, unless their group calls <c>CommitIn</c>.
    /// </remarks>
    public bool UseNameAsKey { get; set; }

    /// <summary>
    /// Gets or sets the schema version. The default is 1. Increase it when old handlers cannot read the new schema. They then leave the new
    /// events to upgraded instances.
    /// </summary>
    public int Version { get; set; } = 1;

    /// <summary>
    /// Gets or sets how long the stream keeps events that every group has handled. The default is null, which means 7 days unless the
    /// deployment has another default. <see cref="TimeSpan.MaxValue"/> keeps them for ever. Set it in the service that publishes.
    /// If several services configure or publish the event, the longest of their periods applies.
    /// </summary>
    public TimeSpan? RetentionPeriod { get; set; }

    /// <summary>Gets or sets how long dead letters are kept. The default is null, which keeps them until they are deleted.</summary>
    public TimeSpan? DeadLetterRetentionPeriod { get; set; }

    /// <summary>
    /// Gets the names of the consumer groups that must not miss an event, even if their service has never started. The default is
    /// none. Add them in the service that publishes.
    /// </summary>
    /// <remarks>
    /// This service creates each missing group at startup, after a failover or a reconnect, and once a minute.
    /// No service trims the stream while a required group is missing. Remove a group from this list before you delete it in Redis.
    /// A new group starts at the oldest event. The consuming service may create the group first, so keep its default <c>StartAt</c>.
    /// </remarks>
    public IList<string> RequiredGroups { get; } = [];

    /// <summary>Gets the JSON contract of an event that the library itself defines; otherwise, null.</summary>
    internal Schema? Schema { get; init; }

    internal Partitions? Partitions { get; set; }

    internal virtual Func<object, string?>? PartitionKeyOf => null;

    internal virtual Func<object, string?>? OrderingKeyOf => null;

    internal virtual Func<object, string?>? FairnessKeyOf => null;

    /// <summary>Gets a value indicating whether an event may belong to no tenant.</summary>
    internal bool AllowsEmptyFairnessKey { get; init; }

    internal Dictionary<int, (Type Type, Func<object, object> Upcast)> Upcasts { get; } = [];
}

/// <inheritdoc/>
/// <typeparam name="T">The event type.</typeparam>
public sealed class EventOptions<T> : EventOptions
    where T : class
{
    /// <summary>
    /// Gets or sets the function that returns an event's ordering key. Events with the same key are handled one after another, even if one
    /// must be retried. The default is null, which uses the partition key. Events without any key are handled in no fixed order.
    /// </summary>
    /// <remarks>The order holds across all instances. The publisher stores the key in the entry, so it needs this option too.</remarks>
    public Func<T, string?>? OrderingKey { get; set; }

    /// <summary>
    /// Gets or sets the function that returns an event's fairness key, such as its tenant. Each group then serves the
    /// keys in turns, so that the backlog of one key delays no other. The default is null. See docs/guides/tenants.md.
    /// </summary>
    /// <remarks>
    /// A key has 1 to 256 characters, and no control characters. With several partitions, it must equal the partition
    /// key. An <see cref="OrderingKey"/> then orders the events of one fairness key.
    /// </remarks>
    public Func<T, string>? FairnessKey { get; set; }

    internal Func<T, string>? PartitionKey { get; set; }

    internal override Func<object, string?>? FairnessKeyOf => FairnessKey is { } key ? value => key((T)value) : null;

    internal override Func<object, string?>? PartitionKeyOf => PartitionKey is { } key ? value => key((T)value) : null;

    internal override Func<object, string?>? OrderingKeyOf
        => OrderingKey is { } key ? value => key((T)value) : PartitionKeyOf;

    /// <summary>Lets handlers read an earlier schema version, which stored events and old instances may still have.</summary>
    /// <typeparam name="TEarlier">The type that describes the earlier schema.</typeparam>
    /// <param name="version">The earlier version.</param>
    /// <param name="upcast">Converts the event. If it throws, the event becomes a dead letter.</param>
    /// <exception cref="ArgumentException">The version already has a conversion.</exception>
    public void Upcast<TEarlier>(int version, Func<TEarlier, T> upcast)
        where TEarlier : class
    {
        ArgumentNullException.ThrowIfNull(upcast);
        if (!Upcasts.TryAdd(version, (typeof(TEarlier), earlier => upcast((TEarlier)earlier))))
        {
            throw new ArgumentException($"Version {version} of {typeof(T)} already has a conversion.", nameof(version));
        }
    }
}
