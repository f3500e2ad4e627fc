using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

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
    IReadOnlyList<RecurringJobRun> History)
{
    /// <summary>Gets the time at which somebody has requested a run that has not started yet; null if there is none.</summary>
    internal DateTimeOffset? RequestedAt { get; init; }
}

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
