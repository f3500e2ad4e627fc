using StackExchange.Redis;

namespace AspireRedis.Coordination;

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

/// <summary>Shows the recurring jobs of this service, runs them on request, and pauses them. Applies to all instances.</summary>
/// <remarks>
/// The instance that runs a job checks for requests every 5 seconds, and after each run. All methods throw a <see cref="RedisException"/>
/// if Redis is unavailable. Safe for concurrent use.
/// </remarks>
public sealed class RecurringJobs
{
    private readonly RedisDeployment _deployment;
    private readonly IEnumerable<RecurringJobSchedule> _schedules;
    private readonly TimeProvider _clock;

    internal RecurringJobs(RedisDeployment deployment, IEnumerable<RecurringJobSchedule> schedules, TimeProvider clock)
        => (_deployment, _schedules, _clock) = (deployment, schedules, clock);

    /// <summary>Returns the state of all jobs that this service has added with <c>AddRecurringJob</c>.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task<IReadOnlyList<RecurringJobStatus>> ListAsync(CancellationToken cancellationToken = default)
        => await Task.WhenAll(_schedules.Select(schedule => DescribeAsync(schedule, cancellationToken))).ConfigureAwait(false);

    /// <summary>
    /// Runs a job once, as soon as its current run has finished. A paused job runs too. If the run fails, it is not repeated.
    /// </summary>
    /// <param name="name">The name of the job.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the run was requested; false if this service has no job with this name.</returns>
    public Task<bool> RunNowAsync(string name, CancellationToken cancellationToken = default)
        => ChangeAsync(name, (database, record) => database.HashSetAsync(record, "requested", 1), cancellationToken);

    /// <summary>Pauses the schedule of a job. A current run continues.</summary>
    /// <param name="name">The name of the job.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the job is paused; false if this service has no job with this name.</returns>
    public Task<bool> PauseAsync(string name, CancellationToken cancellationToken = default)
        => ChangeAsync(name, (database, record) => database.HashSetAsync(record, "paused", 1), cancellationToken);

    /// <summary>
    /// Ends the pause of a job. <see cref="RecurringJobOptions.Missed"/> specifies which occurrences of the pause run now.
    /// </summary>
    /// <param name="name">The name of the job.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the job is not paused any more; false if this service has no job with this name.</returns>
    public Task<bool> ResumeAsync(string name, CancellationToken cancellationToken = default)
        => ChangeAsync(name, (database, record) => database.HashDeleteAsync(record, "paused"), cancellationToken);

    private async Task<bool> ChangeAsync(string name, Func<IDatabase, RedisKey, Task<bool>> change, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        if (_schedules.FirstOrDefault(schedule => schedule.Name == name) is not { } found)
        {
            return false;
        }
        await _deployment.RunAsync(found.Record, database => change(database, found.Record), repeatable: true, cancellationToken)
            .ConfigureAwait(false);
        return true;
    }

    private async Task<RecurringJobStatus> DescribeAsync(RecurringJobSchedule schedule, CancellationToken cancellationToken)
    {
        var record = await _deployment.RunAsync(
            schedule.Record, database => database.HashGetAsync(schedule.Record, ["paused", "started", "duration", "error"]),
            repeatable: true, cancellationToken).ConfigureAwait(false);
        var isPaused = !record[0].IsNull;
        return new RecurringJobStatus(
            schedule.Name, isPaused, isPaused ? null : schedule.Cron.GetNextOccurrence(_clock.GetUtcNow(), schedule.TimeZone),
            RecurringJobSchedule.Time(record[1]) is { } started
                ? new RecurringJobRun(started, record[2].IsNullOrEmpty ? null : TimeSpan.FromSeconds((double)record[2]),
                    record[3].IsNullOrEmpty ? null : (string?)record[3])
                : null);
    }
}
