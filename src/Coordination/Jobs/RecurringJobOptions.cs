namespace AspireRedis.Coordination;

/// <summary>The options of a recurring job.</summary>
public sealed class RecurringJobOptions
{
    /// <summary>Gets or sets the time zone of the cron expression. Default: UTC.</summary>
    public TimeZoneInfo TimeZone { get; set; } = TimeZoneInfo.Utc;

    /// <summary>Gets or sets a value that specifies which missed occurrences run later. Default: only the latest one.</summary>
    public MissedOccurrences Missed { get; set; }

    /// <summary>
    /// Gets or sets the maximum number of attempts for an occurrence. An attempt fails if the job throws or exceeds its time limit, or if
    /// the instance crashes or loses the lease. With 1, an occurrence never runs twice. Default 3.
    /// </summary>
    public int MaxAttempts { get; set; } = 3;

    /// <summary>Gets or sets the time between a failed attempt and the next one. Default 10 s.</summary>
    public TimeSpan RetryDelay { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>Gets or sets the time after which an attempt is cancelled. Default: no limit.</summary>
    public TimeSpan TimeLimit { get; set; } = Timeout.InfiniteTimeSpan;

    /// <summary>
    /// Gets the options of the lease. If an instance crashes, another one continues after <see cref="LeaseOptions.Ttl"/>.
    /// </summary>
    public LeaseOptions Lease { get; } = new();

    internal void Validate()
    {
        ArgumentNullException.ThrowIfNull(TimeZone);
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
