using System.Text.Json.Serialization;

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
    /// The time zone of the cron expression; null for <see cref="RecurringJobOptions.TimeZone"/>.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException">
    /// The name or the time zone is unknown, or the argument is empty or too long.
    /// </exception>
    /// <exception cref="FormatException">The cron expression is invalid.</exception>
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
    /// Ends the pause of a job. <see cref="RecurringJobOptions.Missed"/> specifies which missed occurrences run now.
    /// </summary>
    /// <inheritdoc cref="RunNowAsync"/>
    Task<bool> ResumeAsync(string name, string? argument = null, CancellationToken cancellationToken = default);
}

/// <summary>Describes the state of a recurring job.</summary>
/// <param name="Name">The name of the job.</param>
/// <param name="Argument">The argument; null if the job has none.</param>
/// <param name="Cron">The cron expression that all instances follow.</param>
/// <param name="TimeZone">The id of its time zone.</param>
/// <param name="IsPaused">true if the job runs only on request; false if it also runs by its schedule.</param>
/// <param name="NextRun">
/// The first occurrence that has not started, which is in the past if the job is late; null if the job is paused or has
/// no such occurrence.
/// </param>
/// <param name="History">
/// The current run, if there is one, and the last 10 that have ended. The newest run comes first.
/// </param>
public sealed record RecurringJobStatus(
    string Name,
    string? Argument,
    string Cron,
    string TimeZone,
    bool IsPaused,
    DateTimeOffset? NextRun,
    IReadOnlyList<RecurringJobRun> History);

/// <summary>
/// Describes a run of a recurring job, or a series of skipped occurrences. Each attempt is a run of its own.
/// </summary>
/// <param name="Occurrence">The scheduled time, or the first of the skipped ones.</param>
/// <param name="StartedAt">The time at which the run started or was skipped, by the clock of the Redis server.</param>
/// <param name="Outcome">The outcome.</param>
/// <param name="Duration">
/// The duration; null if the job is still running, did not start, or its instance crashed.
/// </param>
/// <param name="Error">The reason why the run did not succeed; otherwise, null.</param>
public sealed record RecurringJobRun(
    DateTimeOffset Occurrence,
    DateTimeOffset StartedAt,
    RecurringJobOutcome Outcome,
    TimeSpan? Duration = null,
    string? Error = null);

/// <summary>Specifies how a run of a recurring job has ended.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<RecurringJobOutcome>))]
public enum RecurringJobOutcome
{
    /// <summary>The run has not ended yet.</summary>
    Running,

    /// <summary>The job made its final commit, or returned before its token was cancelled.</summary>
    Succeeded,

    /// <summary>The job threw an exception or exceeded its time limit. Another attempt follows.</summary>
    Failed,

    /// <summary>
    /// The instance stopped, crashed or lost its lease, or Redis was unavailable. The attempt is repeated.
    /// </summary>
    Interrupted,

    /// <summary>The run failed or was interrupted, and no other attempt follows.</summary>
    GivenUp,

    /// <summary>An operator cancelled the occurrence.</summary>
    Cancelled,

    /// <summary>The occurrences were missed, and do not run.</summary>
    Skipped,
}
