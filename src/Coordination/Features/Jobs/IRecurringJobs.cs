namespace AspireRedis.Coordination;

/// <summary>
/// Adds, shows and controls the recurring jobs of this service. Each change applies to all instances.
/// </summary>
/// <remarks>
/// A name and an argument identify a job. The job whose schedule was passed to <c>AddRecurringJob</c> has no argument.
/// All methods throw the exceptions of <see cref="IRedisStore"/>, for example if Redis is unavailable. A handler or job
/// may call them, and the calls then take effect in each of its attempts. Safe for concurrent use.
/// </remarks>
public interface IRecurringJobs
{
    /// <summary>
    /// Adds a job with an argument, or changes its schedule. The new schedule applies only to later times.
    /// </summary>
    /// <param name="name">
    /// A name that was passed to <c>AddRecurringJob</c>. It selects the class and the options.
    /// </param>
    /// <param name="argument">
    /// The argument, such as the id of a tenant. Together with the name, it can have up to 500 bytes.
    /// </param>
    /// <param name="cron">The cron expression.</param>
    /// <param name="timeZone">
    /// The time zone of the cron expression; null for <see cref="RedisJobOptions.TimeZone"/>.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException">
    /// The name or the time zone is unknown, or the argument is empty or too long.
    /// </exception>
    /// <exception cref="FormatException">The cron expression is invalid, or other tools would read it differently.</exception>
    Task SetAsync(
        string name,
        string argument,
        string cron,
        TimeZoneInfo? timeZone = null,
        CancellationToken cancellationToken = default);

    /// <summary>
    /// Removes a job that <see cref="SetAsync"/> has added, together with its history. A current run is cancelled.
    /// </summary>
    /// <inheritdoc cref="RunNowAsync"/>
    Task<bool> RemoveAsync(string name, string argument, CancellationToken cancellationToken = default);

    /// <summary>Returns the state of a job.</summary>
    /// <returns>The state; null if this service has no such job.</returns>
    /// <inheritdoc cref="RunNowAsync"/>
    Task<RecurringJobStatus?> GetAsync(
        string name,
        string? argument = null,
        CancellationToken cancellationToken = default);

    /// <summary>Returns the state of all jobs without an argument.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task<IReadOnlyList<RecurringJobStatus>> ListAsync(CancellationToken cancellationToken = default);

    /// <summary>Returns up to 100 jobs with one name, ordered by their argument.</summary>
    /// <param name="name">The name of the jobs.</param>
    /// <param name="cursor"><see cref="Page{T}.Next"/> of the previous page; null for the first page.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The page; null if this service does not use the name.</returns>
    /// <exception cref="ArgumentException">The cursor is invalid.</exception>
    Task<Page<RecurringJobStatus>?> ListByNameAsync(
        string name,
        string? cursor = null,
        CancellationToken cancellationToken = default);

    /// <summary>
    /// Runs a job once, after its current occurrence. A paused job runs too. If the run fails, it is not repeated.
    /// </summary>
    /// <param name="name">The name of the job.</param>
    /// <param name="argument">The argument of the job, if it has one.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if this service has the job; otherwise, false.</returns>
    Task<bool> RunNowAsync(string name, string? argument = null, CancellationToken cancellationToken = default);

    /// <summary>
    /// Cancels the current occurrence and any requested run. A running job's token is cancelled after about a second.
    /// </summary>
    /// <inheritdoc cref="RunNowAsync"/>
    Task<bool> CancelAsync(string name, string? argument = null, CancellationToken cancellationToken = default);

    /// <summary>
    /// Pauses the schedule of a job. The current occurrence continues, including its further attempts.
    /// </summary>
    /// <inheritdoc cref="RunNowAsync"/>
    Task<bool> PauseAsync(string name, string? argument = null, CancellationToken cancellationToken = default);

    /// <summary>
    /// Ends the pause of a job. <see cref="RedisJobOptions.Missed"/> specifies which missed occurrences run now.
    /// </summary>
    /// <inheritdoc cref="RunNowAsync"/>
    Task<bool> ResumeAsync(string name, string? argument = null, CancellationToken cancellationToken = default);
}
