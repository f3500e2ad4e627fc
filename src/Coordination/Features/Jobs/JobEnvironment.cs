using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>The services that all jobs and leader services of a deployment share.</summary>
internal sealed record JobEnvironment(
    JobStore Store,
    JobAlarms Alarms,
    RegionRole Region,
    ILeaseProvider Leases,
    RedisStore Records,
    IConsumerGroups Groups,
    IServiceScopeFactory Scopes,
    WorkPipeline Pipeline,
    TimeProvider Clock,
    ILogger Logger)
{
    /// <summary>Gets a function that returns true if a running instance of another service has a job with a given name.</summary>
    public required Func<string, CancellationToken, Task<bool>> IsOfOtherServiceAsync { get; init; }
}
