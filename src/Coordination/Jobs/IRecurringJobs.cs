using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Shows the recurring jobs of this service, runs them on request, and pauses them. Applies to all instances.</summary>
/// <remarks>
/// The instance that runs a job checks for requests every 5 seconds, and after each run. All methods throw a <see cref="RedisException"/>
/// if Redis is unavailable. Safe for concurrent use.
/// </remarks>
public interface IRecurringJobs
{
    /// <summary>Returns the state of all jobs that this service has added with <c>AddRecurringJob</c>.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task<IReadOnlyList<RecurringJobStatus>> ListAsync(CancellationToken cancellationToken = default);

    /// <summary>
    /// Runs a job once, as soon as its current run has finished. A paused job runs too. If the run fails, it is not repeated.
    /// </summary>
    /// <param name="name">The name of the job.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the run was requested; false if this service has no job with this name.</returns>
    Task<bool> RunNowAsync(string name, CancellationToken cancellationToken = default);

    /// <summary>Pauses the schedule of a job. A current run continues.</summary>
    /// <param name="name">The name of the job.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the job is paused; false if this service has no job with this name.</returns>
    Task<bool> PauseAsync(string name, CancellationToken cancellationToken = default);

    /// <summary>
    /// Ends the pause of a job. <see cref="RecurringJobOptions.Missed"/> specifies which occurrences of the pause run now.
    /// </summary>
    /// <param name="name">The name of the job.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the job is not paused any more; false if this service has no job with this name.</returns>
    Task<bool> ResumeAsync(string name, CancellationToken cancellationToken = default);
}

/// <summary>Describes the state of a recurring job.</summary>
/// <param name="Name">The name of the job.</param>
/// <param name="IsPaused">true if the job runs only on request; false if it also runs by its schedule.</param>
/// <param name="NextRun">
/// The next scheduled time, by the clock of the instance that lists the jobs; null if the job is paused or has no further occurrence.
/// </param>
/// <param name="LastRun">The latest run on any instance; null if the job has never run.</param>
public sealed record RecurringJobStatus(string Name, bool IsPaused, DateTimeOffset? NextRun, RecurringJobRun? LastRun);

/// <summary>Describes a run of a recurring job. Each attempt is a run of its own.</summary>
/// <param name="StartedAt">The time at which the run started, by the clock of the Redis server.</param>
/// <param name="Duration">The duration; null if the job is still running, or if its instance stopped before the end.</param>
/// <param name="Error">The message of the exception if the run failed; otherwise, null.</param>
public sealed record RecurringJobRun(DateTimeOffset StartedAt, TimeSpan? Duration, string? Error);
