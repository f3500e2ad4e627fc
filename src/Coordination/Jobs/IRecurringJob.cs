namespace AspireRedis.Coordination;

/// <summary>A job that runs at the times of a cron expression, on one instance at a time.</summary>
/// <remarks>
/// Each attempt creates a new job object in its own service scope. The constructor can request the <see cref="ILease"/> that the instance
/// holds, for example to pass its fencing token to a database.
/// </remarks>
public interface IRecurringJob
{
    /// <summary>Runs the job for one occurrence.</summary>
    /// <param name="occurrence">The scheduled time, in the time zone of the job. It is the same in each attempt.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. It is cancelled when the host stops, the lease is lost, or the attempt exceeds
    /// <see cref="RecurringJobOptions.TimeLimit"/>.
    /// </param>
    Task RunAsync(DateTimeOffset occurrence, CancellationToken cancellationToken);
}

/// <summary>The options of a recurring job.</summary>
public sealed class RecurringJobOptions
{
    /// <summary>Gets a value that specifies which missed occurrences run later. Default: only the latest one.</summary>
    public MissedOccurrences Missed { get; init; }

    /// <summary>
    /// Gets the maximum number of attempts for an occurrence. An attempt fails if the job throws or exceeds its time limit, or if the
    /// instance crashes or loses the lease. With 1, an occurrence never runs twice. Default 3.
    /// </summary>
    public int MaxAttempts { get; init; } = 3;

    /// <summary>Gets the time between a failed attempt and the next one. Default 10 s.</summary>
    public TimeSpan RetryDelay { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Gets the time after which an attempt is cancelled. Default: no limit.</summary>
    public TimeSpan TimeLimit { get; init; } = Timeout.InfiniteTimeSpan;

    /// <summary>
    /// Gets the options of the lease. If an instance crashes, another one continues after <see cref="LeaseOptions.Ttl"/>.
    /// </summary>
    public LeaseOptions Lease { get; init; } = new();

    internal void Validate()
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(MaxAttempts, 1);
        ArgumentOutOfRangeException.ThrowIfLessThan(RetryDelay, TimeSpan.Zero);
        if (TimeLimit != Timeout.InfiniteTimeSpan)
        {
            ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(TimeLimit, TimeSpan.Zero);
        }
        Lease.Validate();
    }
}

/// <summary>
/// Specifies which missed occurrences of a job run later. An occurrence is missed if no instance was running at that time, or if an
/// earlier run took too long.
/// </summary>
public enum MissedOccurrences
{
    /// <summary>Only the latest missed occurrence runs.</summary>
    RunLatest,

    /// <summary>All missed occurrences run, in order.</summary>
    RunAll,

    /// <summary>No missed occurrence runs.</summary>
    Skip,
}
