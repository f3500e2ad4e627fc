using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Queue;

/// <summary>The handlers, options and services of one instance of a group in one stream.</summary>
internal sealed record GroupContext(
    EventStream Stream,
    EventRoutes Routes,
    ConsumerGroupOptions Options,
    RedisStore Store,
    TimeProvider Clock,
    ILogger Logger)
{
    public string Name => Options.Group;

    /// <summary>Gets the unique name of this instance in Redis.</summary>
    public string Consumer { get; } = $"{Environment.MachineName}-{Environment.ProcessId}-{Guid.NewGuid().ToString("N")[..8]}";

    /// <summary>Gets a value indicating whether the group also serves its tenants in another stream.</summary>
    public bool SharesTenants { get; init; }

    public WorkPipeline Pipeline { get; init; } = WorkPipeline.Empty;

    public CommitPartitions CommitPartitions { get; } = new(Store, Options);

    public GroupFailures Failures { get; } = new(Options.Group, Clock, Logger);

    /// <summary>Gets the logger for failed deliveries. While a dependency is down, every delivery fails.</summary>
    public ILogger FailureLogger { get; } = new ThrottledLogger(Logger, $"failures of group {Options.Group} in {Stream.Name}", Clock);

    /// <summary>Gets the logger for dead letters. It has its own limit, so that failed deliveries cannot hide them.</summary>
    public ILogger DeadLetterLogger { get; }
        = new ThrottledLogger(Logger, $"dead letters of group {Options.Group} in {Stream.Name}", Clock);

    /// <summary>Gets or sets a value indicating whether this instance leaves all new events to the others.</summary>
    public bool IsSuspended { get; set; }

    /// <summary>Gets or sets the token after which no new work may begin, because the instance is shutting down.</summary>
    public CancellationToken Stopping { get; set; }

    /// <summary>Gets the callback with which a test learns that the queue has stored an outcome.</summary>
    public Action<EntryOutcome>? OnSettled { get; init; }

    /// <summary>Gets or sets the callback with which a test learns that a handler or a job has broken a rule of the library.</summary>
    public Action<Exception>? OnBrokenRule { get; set; }

    /// <summary>Logs the backlog of a new group. Otherwise, a renamed group would silently handle old events again.</summary>
    public void LogCreation(string stream, long backlog)
    {
        if (backlog > 0 && Logger.IsEnabled(LogLevel.Information))
        {
            Logger.LogInformation(
                "Group {Group} is new, and will handle up to {Count} events that {Stream} already has. "
                + "If you have renamed a group, these events take effect again.",
                Name, backlog, stream);
        }
    }
}
