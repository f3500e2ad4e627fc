using AspireRedis.Coordination.Diagnostics;
using AspireRedis.Coordination.Streams.Consuming;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Runs one instance of a consumer group, which passes the events of a stream to their handlers.</summary>
/// <remarks>
/// The instance acknowledges handled entries and retries failed ones. It also takes over the unfinished entries of crashed instances. After
/// a failover or an outage of Redis, it reconnects.
/// </remarks>
internal sealed class ConsumerGroup(
    RedisDeployment deployment,
    EventStream stream,
    EventRoute[] routes,
    ConsumerGroupOptions options,
    DurableWriter writer,
    DefaultDurability defaults,
    IRateLimiters limiters,
    IMarkStore marks,
    TimeProvider clock,
    ILogger logger) : IConsumer
{
    private const string Work = "start";

    private static readonly TimeSpan s_retryInterval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_startupWait = TimeSpan.FromSeconds(5);

    private readonly string _consumer
        = options.Consumer ?? $"{Environment.MachineName}-{Environment.ProcessId}-{Guid.NewGuid().ToString("N")[..8]}";

    private readonly HandledTypes? _handledTypes = stream.IsShared
        ? new(deployment, stream.Parts[0].Key, options.Group, routes.Select(route => route.EventName))
        : null;

    private readonly GroupConnections _connections = new($"{stream.Name}-{options.Group}-commands");

    private StartPosition _startAt = options.StartAt;

    public ConsumerGroupRegistration Registration => new(stream.Name, options.Group);

    public GroupFailures Failures { get; } = new(options.Group, clock, logger);

    /// <inheritdoc cref="GroupContext.OnSignal"/>
    public Action<ConsumerSignal>? OnSignal { get; init; }

    public IEnumerable<string> Problems => Failures.Descriptions;

    /// <summary>
    /// Prepares the group before the host starts, so that it misses no event that the host publishes. If Redis is unavailable,
    /// <see cref="RunAsync"/> does this later.
    /// </summary>
    /// <exception cref="PartitionException">The stream is partitioned differently in Redis.</exception>
    public async Task CreateAsync(CancellationToken cancellationToken)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(s_startupWait);

        var startsAtEnd = options.StartAt == StartPosition.End;
        if (startsAtEnd)
        {
            // If the group is created later, it must not skip the events that were published in the meantime.
            _startAt = StartPosition.At(clock.GetUtcNow());
        }

        if (deployment.IsStandby || deployment.IsDisconnected)
        {
            return;
        }

        var failure = await TryPrepareAsync(timeout.Token).ConfigureAwait(false);
        if (failure is null && startsAtEnd)
        {
            Task creating = Task.WhenAll(stream.Parts.Select(CreateInAsync));
            await creating.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        Task CreateInAsync(StreamPart part)
        {
            return RedisConsumerGroups.CreateAsync(deployment, part, options.Group, options.StartAt, cancellationToken);
        }
    }

    /// <inheritdoc/>
    /// <returns>A task that completes when the instance has stopped. It does not fail when Redis is unavailable.</returns>
    /// <exception cref="PartitionException">The stream is partitioned differently in Redis.</exception>
    public Task RunAsync(CancellationToken stopping) => Background.Start(async () =>
    {
        if (await WaitUntilPreparedAsync(stopping).ConfigureAwait(false))
        {
            await Task.WhenAll(ConsumeAsync(stopping), AnnounceAsync(stopping)).ConfigureAwait(false);
            await _connections.CloseAsync().ConfigureAwait(false);
        }
    });

    /// <returns>true if the group can start; false if the token was cancelled first.</returns>
    private async Task<bool> WaitUntilPreparedAsync(CancellationToken stopping)
    {
        var whole = StreamPart.Whole(stream.Name);
        while (!stopping.IsCancellationRequested)
        {
            await deployment.WaitUntilActiveAsync(stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            var failure = await TryPrepareAsync(stopping).ConfigureAwait(false);
            if (failure is null)
            {
                Failures.Clear(whole, Work);
                return true;
            }

            if (!stopping.IsCancellationRequested)
            {
                Failures.Report(whole, Work, failure, LogLevel.Warning);
                var pause = Task.Delay(s_retryInterval, clock, stopping);
                await pause.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        return false;
    }

    /// <returns>The reason for which the group cannot start yet; null if it can.</returns>
    private async Task<Exception?> TryPrepareAsync(CancellationToken cancellationToken)
    {
        try
        {
            await stream.Layout.EnsureAsync(deployment, store: true, cancellationToken).ConfigureAwait(false);
            if (_handledTypes is not null)
            {
                await _handledTypes.AnnounceAsync(cancellationToken).ConfigureAwait(false);
            }

            return null;
        }
        catch (Exception e) when (e is not PartitionException)
        {
            return e;
        }
    }

    private Task AnnounceAsync(CancellationToken stopping)
    {
        if (_handledTypes is null)
        {
            return Task.CompletedTask;
        }

        return Loop.EveryAsync(
            HandledTypes.Interval,
            clock,
            () => _handledTypes.AnnounceAsync(stopping),
            e => logger.LogDebug(e, "Group {Group} could not record its event types.", options.Group),
            stopping);
    }

    private async Task ConsumeAsync(CancellationToken stopping)
    {
        var hasLimits = options.MaxGroupRate is not null || options.MaxGroupConcurrency is not null;
        using var limits = hasLimits ? new GroupLimits(limiters, options) : null;
        var handlers = new SemaphoreSlim(options.MaxConcurrency);
        var lastTry = new SemaphoreSlim(1);
        var isFair = routes[0].HasFairnessKey;
        var hasOrderingKey = Array.Exists(routes, route => route.OrderingKeyOf is not null);
        if (stream.Parts.Count == 1)
        {
            await SuperviseAsync(partition: 0, fence: null, stopping).ConfigureAwait(false);
            return;
        }

        var partitions = new PartitionAssignment(
            deployment, stream, options, _consumer, SuperviseAsync, Failures, clock, logger);
        await partitions.RunAsync(stopping).ConfigureAwait(false);

        Task SuperviseAsync(int partition, PartitionFence? fence, CancellationToken until)
        {
            var group = new GroupContext(deployment, stream.Parts[partition], _consumer, options, clock, logger)
            {
                StartAt = _startAt,
                Fence = fence,
                Marks = marks,
                Handlers = handlers,
                LastTry = lastTry,
                Limits = limits,
                Connections = _connections,
                Failures = Failures,
                OnSignal = OnSignal,
                AllParts = stream.Parts,
                IsFair = isFair,
                IsOrdered = hasOrderingKey && !isFair,
            };
            return new ConsumerSupervisor(group, CreateProcessor).RunAsync(until);
        }
    }

    private EventProcessor CreateProcessor(GroupContext group)
    {
        return new(group, routes, _handledTypes, new EventConfirmer(group, writer, defaults));
    }
}

/// <summary>A consumer group that this host runs. Health checks use these registrations.</summary>
internal sealed record ConsumerGroupRegistration(string Stream, string Group);
