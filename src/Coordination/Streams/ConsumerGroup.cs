using AspireRedis.Coordination.Diagnostics;
using AspireRedis.Coordination.Streams.Consuming;
using Microsoft.Extensions.Logging;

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
    private readonly RedisDeployment _deployment;
    private readonly StreamTopic<T> _topic;
    private readonly ConsumerGroupOptions<T> _options;
    private readonly IStreamHandler<T> _handler;
    private readonly TimeProvider _clock;
    private readonly ILogger<ConsumerGroup<T>> _logger;
    private readonly DurableWriter? _writer;
    private readonly PartitionRecords _records;
    private readonly string _consumer;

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
        if (writer is null && options.Durability != Durability.Memory)
        {
            throw new ArgumentException($"A consumer group with the durability {options.Durability} needs a DurableWriter.", nameof(writer));
        }
        _deployment = deployment;
        _topic = topic;
        _options = options;
        _handler = handler;
        _clock = clock;
        _logger = logger;
        _writer = writer;
        _records = new PartitionRecords(deployment);
        _consumer = options.Consumer ?? $"{Environment.MachineName}-{Environment.ProcessId}-{Guid.NewGuid().ToString("N")[..8]}";
    }

    /// <summary>
    /// Creates a group that starts at the end of its topic, so that it receives all events that are appended from now on. If this fails,
    /// <see cref="RunAsync"/> creates the group.
    /// </summary>
    internal async Task CreateAsync(CancellationToken cancellationToken)
    {
        if (_options.StartAt != StartPosition.End || _deployment.IsStandby)
        {
            return;
        }
        try
        {
            // Without this check, a process with a wrong number of partitions could create streams that nobody reads.
            await _records.EnsureAsync(_topic.Key, _topic.Partitions, cancellationToken).ConfigureAwait(false);
            var groups = new StreamGroups(_deployment);
            await Task.WhenAll(_topic.AllPartitions.Select(
                part => groups.CreateAsync(part.Key, _options.Group, _options.StartAt, cancellationToken))).ConfigureAwait(false);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            _logger.LogDebug(e, "Group {Group} of {Stream} could not be created yet.", _options.Group, _topic.Key);
        }
    }

    /// <summary>
    /// Consumes events until <paramref name="stopping"/> is cancelled. Handlers that are still running can then finish within the drain
    /// timeout.
    /// </summary>
    /// <returns>A task that completes when the instance has stopped. It does not fail when Redis is unavailable.</returns>
    /// <exception cref="StreamPartitionsException">The topic has different partitions in Redis.</exception>
    public Task RunAsync(CancellationToken stopping)
    {
        var handlers = new SemaphoreSlim(_options.MaxConcurrency);
        return Background.Start(() => _topic.IsPartitioned
            ? new PartitionedConsumer(_deployment, _topic.Key, _topic.Partitions!, _options, _consumer, _records,
                (number, fence, until) => ConsumeAsync(_topic.Partition(number), fence, handlers, until), _clock, _logger)
                .RunAsync(stopping)
            : ConsumeAsync(_topic, fence: null, handlers, stopping));
    }

    private Task ConsumeAsync(StreamTopic<T> topic, PartitionFence? fence, SemaphoreSlim handlers, CancellationToken stopping)
    {
        // Events in a partition are always ordered. By default, the partition key is also the ordering key.
        Func<T, string?>? orderBy = _options.OrderBy;
        orderBy ??= fence is null ? null : topic.KeyOf;
        var group = new GroupContext(_deployment, topic.Part, _consumer, _options, _clock, _logger)
        {
            Fence = fence,
            Handlers = handlers,
            IsOrdered = orderBy is not null,
        };
        var confirmer = _options.Durability == Durability.Memory ? null : new EventConfirmer(group, _writer!);
        return new StreamConsumer(group, new EventProcessor<T>(group, topic, _handler, orderBy, confirmer), _records).RunAsync(stopping);
    }
}

/// <summary>
/// The options of a consumer group that do not depend on the event type. Unless stated otherwise, a duration can be up to 30 days long.
/// </summary>
public class ConsumerGroupOptions
{
    private const int MaxCount = 10_000;

    /// <summary>Gets or sets the name of the group. Required. Each group receives every event, and its instances share the work.</summary>
    public string Group { get; set; } = "";

    /// <summary>
    /// Gets or sets the name of this instance, which must be unique in the group. An instance that restarts with the same name immediately
    /// continues with its unfinished entries. If null, which is the default, the name consists of the machine name, the process id and a
    /// random number.
    /// </summary>
    public string? Consumer { get; set; }

    /// <summary>
    /// Gets or sets the position at which a new group starts to read. Default: the oldest entry in the stream.
    /// <see cref="StartPosition.End"/> means the time when the host starts. If you call <see cref="ConsumerGroup{T}.RunAsync"/> yourself,
    /// first call <see cref="StreamGroups.CreateAsync"/>, because RunAsync creates the group a moment later.
    /// </summary>
    public StartPosition StartAt { get; set; } = StartPosition.Beginning;

    /// <summary>
    /// Gets or sets the maximum number of entries per read. If entries are large, a read returns fewer of them, so that waiting entries use
    /// only about 4 MB of memory. Default 100, at most 10,000.
    /// </summary>
    public int BatchSize { get; set; } = 100;

    /// <summary>
    /// Gets or sets how long the instance waits after a partial batch before it reads again. Events accumulate during this time, and larger
    /// batches need less CPU time per event. The instance does not wait after a full batch or an empty read. Default zero, at most 1 min.
    /// </summary>
    public TimeSpan BatchDelay { get; set; }

    /// <summary>
    /// Gets or sets the maximum number of handlers that run concurrently in this instance, across all partitions. Default 8, at most
    /// 10,000.
    /// </summary>
    public int MaxConcurrency { get; set; } = 8;

    /// <summary>
    /// Gets or sets the maximum time that a read waits for new entries before it is repeated. New entries are returned immediately. Default
    /// 5 s, at most 1 h.
    /// </summary>
    public TimeSpan BlockTimeout { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Gets or sets how long an instance can be unresponsive before other instances take over its entries or partitions. Handlers can run
    /// longer, because a running instance regularly renews its claim. Default 15 s, at most 1 h.
    /// </summary>
    public TimeSpan MinIdle { get; set; } = TimeSpan.FromSeconds(15);

    /// <summary>
    /// Gets or sets how long an entry with a newer schema version waits for an upgraded instance before it becomes a dead letter. This time
    /// should be longer than a rolling upgrade. Deliveries during this time do not count towards <see cref="MaxDeliveries"/>. Default 1 h.
    /// </summary>
    public TimeSpan NewerVersionsWait { get; set; } = TimeSpan.FromHours(1);

    /// <summary>
    /// Gets or sets the durability that an event must reach before it is handled. By default, events are handled immediately, and a
    /// failover can then lose an event that was already handled. If the handler does something that cannot be undone, such as charging a
    /// customer, use <see cref="Durability.Replica"/>.
    /// </summary>
    public Durability Durability { get; set; }

    /// <summary>
    /// Gets or sets the number of failed deliveries after which an entry becomes a dead letter. If some deliveries ended without an
    /// exception, for example because the process crashed, the entry gets one last try. Default 10.
    /// </summary>
    public int MaxDeliveries { get; set; } = 10;

    /// <summary>
    /// Gets or sets the delay before the first retry of a failed entry. The delay doubles with each further retry, and is randomly
    /// shortened by up to half. A retry delays only entries with the same ordering key. Default 1 s.
    /// </summary>
    public TimeSpan RetryDelay { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>Gets or sets the maximum delay before a retry. Default 5 min.</summary>
    public TimeSpan MaxRetryDelay { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>Gets or sets how long handlers can continue to run after the host has started to shut down. Default 10 s.</summary>
    public TimeSpan DrainTimeout { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Gets or sets the idle time after which a stopped instance's name is removed from the group. Names with unfinished entries are kept.
    /// Default 1 h.
    /// </summary>
    public TimeSpan ForgetConsumersAfter { get; set; } = TimeSpan.FromHours(1);

    /// <summary>
    /// Gets or sets whether an entry is deleted as soon as every group has acknowledged it. The stream then works like a queue, and you
    /// cannot replay its events. Default false.
    /// </summary>
    public bool DeleteHandled { get; set; }

    /// <summary>
    /// Gets or sets the maximum number of entries that wait in memory for an earlier entry with the same ordering key. At this limit, or
    /// when waiting entries take 2 MB, the instance stops reading. Each partition has its own limit. Default 1000.
    /// </summary>
    public int MaxWaitingInOrder { get; set; } = 1000;

    internal void Validate()
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(Group);
        if (Consumer is not null)
        {
            ArgumentException.ThrowIfNullOrWhiteSpace(Consumer);
        }
        OptionRange.Check(BatchSize, 1, MaxCount);
        // Each handler needs a worker, and each partition has workers of its own.
        OptionRange.Check(MaxConcurrency, 1, MaxCount);
        OptionRange.Check(MaxDeliveries, 1, int.MaxValue);
        OptionRange.Check((int)Durability, (int)Durability.Memory, (int)Durability.Region, nameof(Durability));
        OptionRange.Check(MaxWaitingInOrder, 1, int.MaxValue);
        OptionRange.CheckTime(BatchDelay, TimeSpan.Zero, TimeSpan.FromMinutes(1));
        OptionRange.CheckTime(BlockTimeout, TimeSpan.FromMilliseconds(10), OptionRange.MaxReplyTime);
        // With partitions, this is also the TTL of their leases.
        OptionRange.CheckTime(MinIdle, TimeSpan.FromMilliseconds(100), LeaseOptions.MaxTtl);
        OptionRange.CheckTime(RetryDelay, TimeSpan.FromMilliseconds(1));
        OptionRange.CheckTime(MaxRetryDelay, RetryDelay);
        OptionRange.CheckTime(DrainTimeout, TimeSpan.Zero);
        OptionRange.CheckTime(NewerVersionsWait, TimeSpan.Zero);
        OptionRange.CheckTime(ForgetConsumersAfter, MinIdle);
    }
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

/// <summary>A consumer group that this host runs. Health checks and the endpoints for operators use these registrations.</summary>
/// <param name="Stream">The key of the topic.</param>
/// <param name="Group">The name of the group.</param>
internal sealed record ConsumerGroupRegistration(string Stream, string Group)
{
    /// <summary>Gets the keys of the streams: one for each partition, or only <see cref="Stream"/>.</summary>
    public IReadOnlyList<string> Streams { get; init; } = [Stream];
}
