using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>The options of a recurring job.</summary>
public sealed class RedisJobOptions
{
    /// <summary>Gets or sets the time zone of the cron expression. Default: UTC.</summary>
    public TimeZoneInfo TimeZone { get; set; } = TimeZoneInfo.Utc;

    /// <summary>
    /// Gets or sets a value that specifies which missed occurrences run later. Default: only the latest one.
    /// </summary>
    public MissedOccurrences Missed { get; set; }

    /// <summary>
    /// Gets or sets the time by which an occurrence may start late. After that, the job is overdue and the health check
    /// reports Degraded. With <see cref="MissedOccurrences.Skip"/>, the late occurrence is skipped. Default 1 minute,
    /// at least 1 s.
    /// </summary>
    public TimeSpan OverdueAfter { get; set; } = TimeSpan.FromMinutes(1);

    /// <summary>
    /// Gets or sets the maximum number of attempts for an occurrence. An attempt fails if the job throws or exceeds its
    /// time limit. A run that a shutdown, a crash or an outage of Redis interrupts does not count, but the fifth crash
    /// ends the occurrence. Default 3.
    /// </summary>
    public int MaxAttempts { get; set; } = 3;

    /// <summary>
    /// Gets or sets a value indicating whether an occurrence is given up after any failure or interruption. It then
    /// never starts twice, but may not finish. Default false.
    /// </summary>
    public bool AtMostOnce { get; set; }

    /// <summary>
    /// Gets or sets the time between two attempts. After a failure, it is randomly shortened by up to half. Default 10 s.
    /// </summary>
    public TimeSpan RetryDelay { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>Gets or sets the time after which an attempt is cancelled. Default: no limit.</summary>
    /// <remarks>
    /// Without a limit, an attempt that runs for one day plus <see cref="OverdueAfter"/> makes the job overdue, but is
    /// not cancelled.
    /// </remarks>
    public TimeSpan TimeLimit { get; set; } = Timeout.InfiniteTimeSpan;

    /// <summary>
    /// Gets or sets the time for which a run may continue when the host stops. It is then cancelled, and another
    /// instance repeats it. This is shorter than the 30 s that a host and Kubernetes allow by default.
    /// </summary>
    internal TimeSpan ShutdownTimeout { get; set; } = TimeSpan.FromSeconds(20);

    /// <summary>
    /// Gets or sets the maximum number of jobs with this name that one instance runs at once, up to 1,000. Default 10.
    /// </summary>
    public int MaxConcurrency { get; set; } = 10;

    /// <summary>
    /// Gets or sets a value indicating whether the job frees memory in Redis. Such a job starts even if Redis is full,
    /// and its transactions may exceed <c>maxmemory</c>. Default false: the job waits until Redis has memory again.
    /// </summary>
    public bool FreesMemory { get; set; }

    /// <summary>
    /// Gets the options of the lease that each run holds. If an instance crashes, another one repeats the run after
    /// <see cref="LeaseOptions.Ttl"/>. Its level is <see cref="Durability.Memory"/> by default, because a commit starts each run.
    /// </summary>
    public LeaseOptions Lease { get; } = new() { Durability = Coordination.Durability.Memory };

    internal CommitPartition? CommitPartition { get; private set; }

    /// <summary>Declares that the job's final commit is in one of these partitions, instead of the default one.</summary>
    /// <remarks>After the first commit, you can change the declaration only by renaming the job. See docs/explanation/once.md.</remarks>
    /// <param name="partitions">The partitions of the records that the job changes.</param>
    /// <param name="partitionKey">The key that selects the partition; null to use the argument of each job.</param>
    public void CommitIn(Partitions partitions, string? partitionKey = null)
    {
        ArgumentNullException.ThrowIfNull(partitions);
        var byArgument = LayoutFormat.PlacementOf(partitions, LayoutFormat.JobArgument);
        CommitPartition = new CommitPartition(partitionKey is null ? byArgument : partitions.TagOf(partitionKey), TagOf);

        string TagOf(Delivery delivery)
            => partitions.TagOf(partitionKey ?? JobEvent.Parse(delivery.Context.EventId).Argument ?? "");
    }

    internal void Validate()
    {
        ArgumentNullException.ThrowIfNull(TimeZone);
        ArgumentOutOfRangeException.ThrowIfLessThan(MaxAttempts, 1);
        OptionRange.CheckDefined<MissedOccurrences>(Missed);
        OptionRange.Check(MaxConcurrency, 1, 1000);
        OptionRange.CheckTime(OverdueAfter, TimeSpan.FromSeconds(1));
        OptionRange.CheckTime(RetryDelay, TimeSpan.Zero);
        if (TimeLimit != Timeout.InfiniteTimeSpan)
        {
            OptionRange.CheckTime(TimeLimit, TimeSpan.FromMilliseconds(1));
        }

        Lease.Validate();
    }
}

/// <summary>
/// Specifies which missed occurrences of a job run later. An occurrence is missed if no instance was running at that
/// time, or if an earlier run took too long.
/// </summary>
public enum MissedOccurrences
{
    /// <summary>Only the latest missed occurrence runs.</summary>
    RunLatest,

    /// <summary>All missed occurrences run, in order.</summary>
    RunAll,

    /// <summary>
    /// The latest missed occurrence runs only if it is at most <see cref="RedisJobOptions.OverdueAfter"/> late.
    /// </summary>
    Skip,
}
