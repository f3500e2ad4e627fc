using System.Linq.Expressions;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>The options of a consumer group. Unless stated otherwise, a duration can be up to 30 days long.</summary>
public class ConsumerGroupOptions
{
    private const int MaxCount = 10_000;
    private const int UsualConcurrency = 8;

    // Such handlers mostly wait for the disk and the replicas, and their commits travel together.
    private const int ConcurrencyOfTransactions = 64;

    /// <summary>Gets or sets the name of the group, which comes from <c>AddHandler</c>.</summary>
    internal string Group { get; set; } = "";

    /// <summary>
    /// Gets or sets the position at which a new group starts to read. Default: the oldest entry in the stream.
    /// <see cref="StartPosition.End"/> means the time when the host starts.
    /// </summary>
    public StartPosition StartAt { get; set; } = StartPosition.Beginning;

    /// <summary>
    /// Gets or sets the maximum number of events in one call of an <see cref="IBatchHandler{T}"/>. For other handlers, the library
    /// fetches about 10 ms of work at a time, but never more events than this. Default 100, at most 1,000.
    /// </summary>
    public int BatchSize { get; set; } = 100;

    /// <summary>
    /// Gets or sets how long the instance waits before it calls Redis again, after it has taken the last waiting event. Events accumulate
    /// during this time, and larger batches need less CPU time per event. Default zero, at most 1 min.
    /// </summary>
    public TimeSpan BatchDelay { get; set; }

    /// <summary>
    /// Gets or sets the maximum number of handlers that run concurrently in this instance, across all partitions, up to 10,000.
    /// The default is 64 if each handler of the group is an <see cref="ITransactionalHandler{T}"/>, and none is an
    /// <see cref="IGiveUpHandler{T}"/>. Otherwise, it is 8.
    /// </summary>
    public int MaxConcurrency
    {
        get => ConfiguredConcurrency ?? (ChangesOnlyRedis ? ConcurrencyOfTransactions : UsualConcurrency);
        set => ConfiguredConcurrency = value;
    }

    /// <summary>
    /// Gets or sets the maximum number of handlers that run concurrently in all instances and for all streams of the group, up to 100,000.
    /// Each delivery then needs two more calls to Redis, and an outage longer than <see cref="MinIdle"/> cancels and repeats it.
    /// The default is null, for no limit.
    /// </summary>
    public int? MaxGroupConcurrency { get; set; }

    /// <summary>
    /// Gets or sets the maximum number of handlers that start per second in all instances and for all streams of the group, from 0.001 to
    /// 1,000,000. Each delivery then needs one more call to Redis. The default is null, for no limit.
    /// </summary>
    public double? MaxGroupRate { get; set; }

    /// <summary>
    /// Gets or sets the maximum number of handlers that run concurrently for one fairness key in all instances and streams, up to
    /// 10,000. The default is null, which means 2, or a quarter of <see cref="MaxConcurrency"/> if you set that. It is then
    /// at most a quarter of <see cref="MaxGroupConcurrency"/>, and at least 1.
    /// </summary>
    public int? MaxKeyConcurrency { get; set; }

    /// <summary>
    /// Gets or sets the maximum number of handlers that start per second for one fairness key in all instances and streams, from
    /// 0.001 to 1,000,000. Retries count too. The default is null, for no limit.
    /// </summary>
    public double? MaxKeyRate { get; set; }

    /// <summary>
    /// Gets or sets how long an instance can be unresponsive before other instances take over its running events. The time of an outage of
    /// Redis does not count. Handlers can run longer, because their instance sends heartbeats. Default 15 s, at most 1 h.
    /// </summary>
    /// <remarks>
    /// An instance that gets no reply from Redis for almost this long cancels the handlers of events with an ordering or fairness key.
    /// With <see cref="MaxGroupConcurrency"/>, it cancels all handlers. That does not count as a failure.
    /// </remarks>
    public TimeSpan MinIdle { get; set; } = TimeSpan.FromSeconds(15);

    /// <summary>
    /// Gets or sets how long events with an unknown type, subtype, enum member or version wait for an instance that can read them. The
    /// time starts with the first such event. Afterwards, they become dead letters. Default 1 h.
    /// </summary>
    internal TimeSpan UnreadableTimeout { get; set; } = TimeSpan.FromHours(1);

    /// <summary>
    /// Gets or sets the durability that an event must reach before it is handled. The default is null, which uses the default durability of
    /// the deployment. With <see cref="Durability.Memory"/>, a failover can lose an event that was already handled.
    /// </summary>
    public Durability? Durability { get; set; }

    /// <summary>
    /// Gets or sets how long Redis remembers an event's final commit after the event was acknowledged. A duplicate that arrives later
    /// may count as a new event. Redis frees the memory after at most twice this time. Default 1 h, at most a year.
    /// </summary>
    public TimeSpan DeduplicationPeriod { get; set; } = TimeSpan.FromHours(1);

    /// <summary>
    /// Gets or sets the number of failed deliveries after which an entry becomes a dead letter. An outage of the group's own Redis, a
    /// shutdown and a <see cref="RetryLaterException"/> do not count. Crashes are counted separately: after 10, or this number if it is
    /// lower, the entry gets one last try. Default 40, which lasts for more than an hour with the default delays.
    /// </summary>
    public int MaxDeliveries { get; set; } = 40;

    /// <summary>
    /// Gets or sets the time after which a handler's token is cancelled, which makes the delivery fail. A handler that ignores its token
    /// loses its event about 2 s later, and degrades the health until it ends. Default 5 min; null for no limit.
    /// </summary>
    public TimeSpan? HandlerTimeout { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>
    /// Gets or sets the delay before the first retry of a failed entry. The delay doubles with each further retry, and is randomly
    /// shortened by up to half. A retry delays only entries with the same ordering key. Default 1 s.
    /// </summary>
    public TimeSpan RetryDelay { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>Gets or sets the maximum delay before a retry. Default 5 min.</summary>
    public TimeSpan MaxRetryDelay { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>
    /// Gets or sets the time from the start of the host's shutdown until running handlers are cancelled. A handler keeps its event until
    /// it returns, or until <c>HostOptions.ShutdownTimeout</c> ends. Default 10 s.
    /// </summary>
    public TimeSpan DrainTimeout { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Gets or sets whether an entry is deleted as soon as every group has acknowledged it. The stream then works like a queue, and you
    /// cannot replay its events. Default false.
    /// </summary>
    internal bool DeleteHandled { get; set; }

    /// <summary>Gets or sets the <see cref="MaxConcurrency"/> that the application has chosen; null for the default.</summary>
    internal int? ConfiguredConcurrency { get; set; }

    /// <summary>Gets or sets a value indicating whether each handler of the group is only a transaction.</summary>
    internal bool ChangesOnlyRedis { get; set; }

    /// <summary>Gets the number of crashes after which an event gets its last try; null to derive it from MaxDeliveries.</summary>
    internal int? CrashesBeforeLastTry { get; init; }

    /// <summary>Gets the time between heartbeats while the group has no unfinished event; null to derive it from the partitions.</summary>
    internal TimeSpan? IdleInterval { get; init; }

    /// <inheritdoc cref="UnitOfWork.MayExceedMemory"/>
    internal bool MayExceedMemory { get; init; } = true;

    internal TimeSpan HeartbeatInterval => TimeSpan.FromSeconds(Math.Min(1, MinIdle.TotalSeconds / 5));

    internal RetryPolicy Retries => new(MaxDeliveries, RetryDelay, MaxRetryDelay);

    internal bool HasRateLimit => MaxKeyRate is not null || MaxGroupRate is not null;

    // By default, a key whose handlers hang leaves most workers to the other keys.
    internal int KeyConcurrency => MaxKeyConcurrency ?? Math.Max(1, EffectiveConcurrency / 4);

    // Instances wait for the group's permits in order of arrival, so many requests of one would delay the others.
    internal int MaxAwaitingPermit
    {
        get
        {
            var byRate = MaxGroupRate / 10 ?? MaxConcurrency;
            var byConcurrency = MaxGroupConcurrency / 4 ?? MaxConcurrency;
            return Math.Max(1, (int)Math.Min(byRate, byConcurrency));
        }
    }

    private int EffectiveConcurrency => Math.Min(ConfiguredConcurrency ?? UsualConcurrency, MaxGroupConcurrency ?? int.MaxValue);

    internal TimeSpan KeyInterval => MaxKeyRate is { } rate ? TimeSpan.FromSeconds(1 / rate) : TimeSpan.Zero;

    internal Dictionary<Type, CommitPartition> CommitPartitions { get; } = [];

    internal List<Type> SkippedTypes { get; } = [];

    /// <summary>Gets the names of the skipped events. The start of the group adds those of <see cref="SkippedTypes"/>.</summary>
    internal HashSet<string> SkippedNames { get; } = [];

    /// <summary>Makes the group acknowledge the events of a type for which it has no handler.</summary>
    /// <remarks>
    /// If a release replaces this call with a handler, the old instances still skip events until the last of them has stopped.
    /// </remarks>
    /// <typeparam name="TEvent">An event type that shares its <see cref="EventOptions.Stream"/> with a handled type.</typeparam>
    public void Skip<TEvent>()
        where TEvent : class
        => SkippedTypes.Add(typeof(TEvent));

    /// <summary>Makes the group acknowledge events for which this service has no class.</summary>
    /// <param name="eventName">The <see cref="EventOptions.Name"/> of the events, such as <c>order-paid</c>.</param>
    public void Skip(string eventName)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(eventName);
        SkippedNames.Add(eventName);
    }

    /// <summary>Declares that the final commit for an event type is in other partitions than the event.</summary>
    /// <remarks>
    /// After the first commit, you can change the declaration only by restarting the group. See
    /// docs/explanation/once.md.
    /// </remarks>
    /// <typeparam name="TEvent">The event type.</typeparam>
    /// <param name="partitions">The partitions of the records that the handler changes.</param>
    /// <param name="partitionKey">The property of the event that selects the partition, such as <c>paid => paid.CustomerId</c>.</param>
    /// <exception cref="ArgumentException">The expression is not a property of the event.</exception>
    public void CommitIn<TEvent>(Partitions partitions, Expression<Func<TEvent, string>> partitionKey)
        where TEvent : class
    {
        ArgumentNullException.ThrowIfNull(partitions);
        ArgumentNullException.ThrowIfNull(partitionKey);
        if (partitionKey.Body is not MemberExpression { Expression: ParameterExpression } property)
        {
            throw new ArgumentException(
                "The partition key must be a property of the event, so that all instances can compare its name.",
                nameof(partitionKey));
        }

        var keyOf = partitionKey.Compile();
        CommitPartitions[typeof(TEvent)] = new CommitPartition(
            LayoutFormat.PlacementOf(partitions, property.Member.Name),
            delivery => partitions.TagOf(keyOf((TEvent)delivery.Event!) ?? ""));
    }

    /// <summary>Declares that the final commit for a partitioned event type is in the default partition.</summary>
    /// <inheritdoc cref="CommitIn" path="/remarks"/>
    /// <typeparam name="TEvent">The event type.</typeparam>
    public void CommitInDefaultPartition<TEvent>()
        where TEvent : class
    {
        CommitPartitions[typeof(TEvent)] = new CommitPartition(LayoutFormat.DefaultPartition, _ => HashTag.Default);
    }

    internal void Validate()
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(Group);
        ValidateLimits();
        ValidateTimes();
    }

    private void ValidateLimits()
    {
        // A batch marks each of its events as handled in one transaction, whose number of writes is limited.
        OptionRange.Check(BatchSize, 1, 1000);
        OptionRange.Check(MaxConcurrency, 1, MaxCount);
        OptionRange.Check(
            MaxGroupConcurrency ?? 1, 1, ConcurrencyLimit.HighestPermitLimit, nameof(MaxGroupConcurrency));
        OptionRange.Check(MaxGroupRate ?? 1, 0.001, 1_000_000, nameof(MaxGroupRate));
        OptionRange.Check(MaxKeyConcurrency ?? 1, 1, MaxCount, nameof(MaxKeyConcurrency));
        OptionRange.Check(MaxKeyRate ?? 1, 0.001, 1_000_000, nameof(MaxKeyRate));
        OptionRange.Check(MaxDeliveries, 1, int.MaxValue);
        OptionRange.CheckDefined(Durability);
    }

    private void ValidateTimes()
    {
        OptionRange.CheckTime(DeduplicationPeriod, TimeSpan.FromSeconds(1), TimeSpan.FromDays(366));
        OptionRange.CheckTime(
            HandlerTimeout ?? TimeSpan.FromHours(1), TimeSpan.FromMilliseconds(1), option: nameof(HandlerTimeout));
        OptionRange.CheckTime(BatchDelay, TimeSpan.Zero, TimeSpan.FromMinutes(1));
        OptionRange.CheckTime(MinIdle, TimeSpan.FromMilliseconds(100), LeaseOptions.MaxTtl);
        OptionRange.CheckTime(RetryDelay, TimeSpan.FromMilliseconds(1));
        OptionRange.CheckTime(MaxRetryDelay, RetryDelay);
        OptionRange.CheckTime(DrainTimeout, TimeSpan.Zero);
    }
}
