using AspireRedis.Coordination.Streams.Consuming;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Runs one instance of a consumer group, which passes the events of a topic to a handler.</summary>
/// <typeparam name="T">The event type.</typeparam>
/// <remarks>
/// <para>
/// The instance acknowledges handled entries and retries failed ones. It also takes over the unfinished entries of crashed instances. After
/// a failover or an outage of Redis, it reconnects. An event can be delivered more than once.
/// </para>
/// <para>
/// Without partitions, events are handled concurrently and in no fixed order, unless you set <see cref="ConsumerGroupOptions{T}.OrderBy"/>.
/// With partitions, the group handles events with the same key in order, because only one instance at a time reads each partition.
/// </para>
/// <para>
/// Call <see cref="RunAsync"/> once. The host does this for groups that you add with <c>AddConsumerGroup</c>.
/// </para>
/// </remarks>
public sealed class ConsumerGroup<T>
    where T : class
{
    private readonly ConsumerGroup _group;

    /// <summary>Initializes the instance. It connects to Redis when you call <see cref="RunAsync"/>.</summary>
    /// <param name="deployment">The deployment that has the topic.</param>
    /// <param name="topic">The topic.</param>
    /// <param name="options">The options.</param>
    /// <param name="handler">The handler.</param>
    /// <param name="clock">The clock for retries.</param>
    /// <param name="logger">The logger.</param>
    /// <param name="writer">
    /// The writer that waits for the replicas. You can omit it if <see cref="ConsumerGroupOptions.Durability"/> is
    /// <see cref="Durability.Memory"/>.
    /// </param>
    /// <exception cref="ArgumentException">
    /// An option is missing or out of range, <paramref name="topic"/> is a single partition, or <paramref name="writer"/> is missing.
    /// </exception>
    public ConsumerGroup(
        RedisDeployment deployment, StreamTopic<T> topic, ConsumerGroupOptions<T> options, IStreamHandler<T> handler,
        TimeProvider clock, ILogger<ConsumerGroup<T>> logger, DurableWriter? writer = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);
        ArgumentNullException.ThrowIfNull(topic);
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(handler);
        ArgumentNullException.ThrowIfNull(clock);
        ArgumentNullException.ThrowIfNull(logger);
        options.Validate();
        if (topic.PartitionNumber is not null)
        {
            throw new ArgumentException(
                $"'{topic.Key}' is a single partition. Pass the whole topic, because a consumer group divides the partitions among its instances.", nameof(topic));
        }
        if (writer is null && options.Durability is not (null or Durability.Memory))
        {
            throw new ArgumentException($"A consumer group with the durability {options.Durability} needs a DurableWriter.", nameof(writer));
        }
        var stream = new EventStream(topic.Key, topic.IsPartitioned ? new(topic.Partitions!.Name, topic.Partitions.Count) : null)
        {
            Parts = [.. topic.AllPartitions.Select(partition => partition.Part)],
        };
        Func<T, string?>? orderBy = options.OrderBy;
        orderBy ??= topic.IsPartitioned ? topic.KeyOf : null;
        var route = new EventRoute(topic.EventType, topic.Decode, orderBy is null ? null : value => orderBy((T)value), HandleAsync);
        _group = new ConsumerGroup(deployment, stream, [route], options, writer!, new(deployment, Durability.Memory), clock, logger)
        {
            CheckPartitionsAsync = token => topic.IsPartitioned
                ? new PartitionRecords(deployment).CompareAsync(topic.Key, topic.Partitions!, token)
                : new PartitionRecords(deployment).ThrowIfPartitionedAsync(
                    topic.Key, new RedisServerException(RedisErrorKind.WrongType, CommandFlags.None, ""), token),
        };

        async Task HandleAsync(Delivery delivery, CancellationToken cancellationToken)
        {
            var context = delivery.Context;
            var message = new StreamMessage<T>(topic.AllPartitions.First(partition => partition.Key == context.Stream), context.Group,
                context.EntryId, context.EventId, context.OccurredAt, context.DeliveryCount, (T)delivery.Event)
            {
                Fence = delivery.Fence,
                IsDurable = delivery.IsDurable,
            };
            var result = await handler.HandleAsync(message, cancellationToken).ConfigureAwait(false);
            delivery.IsAcknowledged = result == HandlerResult.Acknowledged;
        }
    }

    internal Task CreateAsync(CancellationToken cancellationToken) => _group.CreateAsync(cancellationToken);

    /// <inheritdoc cref="ConsumerGroup.RunAsync"/>
    public Task RunAsync(CancellationToken stopping) => _group.RunAsync(stopping);
}

/// <summary>The options of a <see cref="ConsumerGroup{T}"/>.</summary>
/// <typeparam name="T">The event type.</typeparam>
public sealed class ConsumerGroupOptions<T> : ConsumerGroupOptions
    where T : class
{
    /// <summary>
    /// Gets or sets the function that returns the ordering key of an event, such as an order id. Events with the same key are handled one
    /// after another in stream order, even if one of them must be retried. Null, the default, means the partition key, or no order if the
    /// topic has no
    /// partitions.
    /// </summary>
    /// <remarks>
    /// <para>
    /// With partitions, the order applies to the whole group. Events in different partitions must not have the same ordering key.
    /// </para>
    /// <para>
    /// If the function throws an exception, the delivery fails and is retried, as if the handler had thrown it. If the function returns
    /// null,
    /// the event is not ordered.
    /// </para>
    /// <para>
    /// Without partitions, each instance orders only the entries that it has read itself. If the whole group must keep the order, run a
    /// single instance. Entries that are taken over from a crashed instance can be out of order.
    /// </para>
    /// </remarks>
    public Func<T, string>? OrderBy { get; set; }
}
