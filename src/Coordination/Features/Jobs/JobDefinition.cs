namespace AspireRedis.Coordination;

/// <summary>The arguments of one call to <c>AddRecurringJob</c>.</summary>
/// <remarks>
/// The library's own jobs are keyed services, because each deployment has its own. They also have a fixed <c>Owner</c>, which Redis
/// stores instead of the name of their class.
/// </remarks>
internal sealed record JobDefinition(
    string Name,
    Type Class,
    string? Cron,
    RedisJobOptions Options,
    string? ServiceKey = null,
    string? Owner = null)
{
    /// <summary>Gets the definition as other instances see it.</summary>
    public RecurringJobDeclaration Declaration { get; }
        = new(Owner ?? $"{Class}, {Class.Assembly.GetName().Name}", Cron, Options.TimeZone.Id);

    /// <summary>Gets the stream that has the <see cref="JobEvent"/> of each job with this name.</summary>
    public EventStream Stream { get; } = new(StreamOf(Name), partitions: null) { Layout = { IsFixed = true } };

    public static string StreamOf(string name) => $"recurring-job-queue:{name}";

    public static string GroupOf(string name) => $"recurring-job-{name}";

    public string IdOf(string? argument) => RecurringJobState.IdOf(Name, argument);

    /// <summary>Returns the options with which the queue delivers, retries and recovers the runs.</summary>
    public ConsumerGroupOptions ToGroupOptions(TimeSpan idleInterval) => new()
    {
        Group = GroupOf(Name),
        BatchSize = 1,
        DeleteHandled = true,
        MaxConcurrency = Options.MaxConcurrency,
        MaxDeliveries = Options.MaxAttempts,
        RetryDelay = Options.RetryDelay,
        MaxRetryDelay = Options.RetryDelay,
        MinIdle = Options.Lease.Ttl,
        DrainTimeout = Options.ShutdownTimeout,
        MayExceedMemory = Options.FreesMemory,
        CrashesBeforeLastTry = 4,
        IdleInterval = idleInterval,

        // JobAttempt applies the time limit, because the time spent waiting for Redis must not count.
        HandlerTimeout = null,
    };
}
