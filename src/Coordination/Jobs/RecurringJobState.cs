using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>
/// The record of one job, and all rules for its changes. The methods do no I/O, and run inside the transactions of
/// <see cref="JobStore"/>.
/// </summary>
/// <remarks>
/// The record contains the schedule, so old and new instances follow the same one during a deployment.
/// </remarks>
internal sealed class RecurringJobState
{
    public const int MaxHistory = 10;

    /// <summary>
    /// The number of crashes after which an occurrence is given up. A crash is not an attempt, because other code may
    /// have caused it. But without a limit, a job that kills its process would never stop doing so.
    /// </summary>
    public const int MaxCrashes = 5;

    /// <summary>
    /// The number of interruptions from which an occurrence degrades the health. It is still repeated.
    /// </summary>
    public const int AlarmingInterruptions = 5;

    /// <summary>The interval at which the other instances check a running job.</summary>
    public static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(2);

    // Longer than CheckInterval, so that another instance gets the next attempt. The failure may be specific to one
    // instance.
    private static readonly TimeSpan s_headStart = TimeSpan.FromSeconds(3);

    public required string Name { get; set; }

    public string? Argument { get; set; }

    public required string Cron { get; set; }

    public required string TimeZone { get; set; }

    /// <summary>
    /// Gets or sets the time up to which all occurrences have started or were skipped. It never decreases.
    /// </summary>
    public DateTimeOffset HandledUntil { get; set; }

    public bool IsPaused { get; set; }

    public DateTimeOffset? RequestedAt { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether an occurrence was skipped or given up since the last success.
    /// </summary>
    public bool HasDropped { get; set; }

    public OpenOccurrence? Open { get; set; }

    public List<RecurringJobRun> History { get; set; } = [];

    /// <summary>Gets the entries that were added to <see cref="History"/> since the record was read.</summary>
    [JsonIgnore]
    public List<RecurringJobRun> Added { get; } = [];

    public static string IdOf(string name, string? argument) => argument is null ? name : $"{name}:{argument}";

    public DateTimeOffset? NextRun() => IsPaused ? null : Schedule().Next(HandledUntil);

    /// <summary>
    /// Returns the time at which an instance must call <see cref="TryStart"/>; null if there is nothing to run.
    /// </summary>
    /// <remarks>
    /// <see cref="JobStore"/> keeps this time in an index, and the schedulers sleep until the first time in that index.
    /// </remarks>
    public DateTimeOffset? DueAt(DateTimeOffset now)
    {
        if (Open is null)
        {
            return RequestedAt ?? NextRun();
        }

        return Open.RetryAt ?? now + CheckInterval;
    }

    /// <summary>
    /// Returns the time from which the job degrades the health, unless it makes progress; null for never.
    /// </summary>
    public DateTimeOffset? AlarmAt(RecurringJobOptions options)
    {
        if ((HasDropped && !IsPaused) || Open?.Interruptions >= AlarmingInterruptions)
        {
            return DateTimeOffset.UnixEpoch;
        }

        DateTimeOffset?[] dueTimes = [NextRun(), RequestedAt, Open?.RetryAt];
        return dueTimes.Min() + options.OverdueAfter;
    }

    public RecurringJobStatus ToStatus()
    {
        var runs = History;
        if (Open is { Token: not 0 })
        {
            runs = [new(Open.Occurrence, Open.StartedAt, RecurringJobOutcome.Running), .. History];
        }

        return new RecurringJobStatus(Name, Argument, Cron, TimeZone, IsPaused, NextRun(), runs);
    }

    public void Reschedule(string cron, string timeZone, DateTimeOffset now)
    {
        if (cron == Cron && timeZone == TimeZone)
        {
            return;
        }

        SkipUntil(now, now, "the schedule was changed");
        Cron = cron;
        TimeZone = timeZone;
    }

    /// <summary>
    /// Starts an attempt if one is due. The caller holds the lease of the job, and may repeat the call.
    /// </summary>
    /// <param name="token">The fencing token of the lease, which identifies the attempt.</param>
    /// <param name="instance">The id of the calling instance.</param>
    /// <param name="options">The options of the job.</param>
    /// <param name="now">The current time.</param>
    public bool TryStart(long token, Guid instance, RecurringJobOptions options, DateTimeOffset now)
    {
        if (Open is { Token: not 0 } abandoned && abandoned.Token != token)
        {
            // After an outage of Redis, the former holder may still be alive. It gets some time to record its outcome.
            abandoned.RetryAt ??= now + options.RetryDelay;
            if (now < abandoned.RetryAt)
            {
                return false;
            }

            abandoned.Crashes++;
            End(
                abandoned.Token,
                new(RecurringJobOutcome.Interrupted, null, "The instance crashed or lost its connection."),
                options,
                now);

            abandoned.RetryAt = RetryTimeAfterCrash(abandoned, options, now);
        }

        SkipLateRetry(options, now);
        Open ??= TakeNext(options, now);
        if (Open is null)
        {
            return false;
        }

        var headStart = Open.FailedOn == instance ? s_headStart : TimeSpan.Zero;
        if (now < Open.RetryAt + headStart)
        {
            return false;
        }

        Open.Token = token;
        Open.StartedAt = now;
        Open.RetryAt = null;
        Open.FirstToken ??= token;
        return true;
    }

    /// <summary>
    /// Records the end of an attempt. Does nothing if it is already recorded, or if another attempt has started.
    /// </summary>
    public void End(long token, AttemptResult result, RecurringJobOptions options, DateTimeOffset now)
    {
        if (Open is not { } open || open.Token != token)
        {
            return;
        }

        if (result.Outcome == RecurringJobOutcome.Failed)
        {
            open.Failures++;
        }
        else if (result.Outcome == RecurringJobOutcome.Interrupted)
        {
            open.Interruptions++;
        }

        var outcome = OutcomeOf(open, result, options);
        Add(new(open.Occurrence, open.StartedAt, outcome, result.Duration, result.Error));
        open.Token = 0;
        open.RetryAt = now + options.RetryDelay;
        open.FailedOn = result.Instance;
        if (outcome is not (RecurringJobOutcome.Failed or RecurringJobOutcome.Interrupted))
        {
            Open = null;
        }
    }

    public void Cancel(DateTimeOffset now)
    {
        RequestedAt = null;
        if (Open is { Token: 0 })
        {
            Add(
                new(
                    Open.Occurrence,
                    now,
                    RecurringJobOutcome.Cancelled,
                    Error: "An operator cancelled the next attempt."));
            Open = null;
        }

        Open?.IsCancelled = true;
    }

    /// <summary>
    /// Returns the time at which the retry of a crashed run was due. The time of the crash is unknown.
    /// </summary>
    private static DateTimeOffset RetryTimeAfterCrash(
        OpenOccurrence crashed,
        RecurringJobOptions options,
        DateTimeOffset now)
    {
        if (options.Missed != MissedOccurrences.Skip)
        {
            return now;
        }

        // Only a time limit shows for how long the run may have been alive.
        var runTime = options.TimeLimit == Timeout.InfiniteTimeSpan ? TimeSpan.Zero : options.TimeLimit;
        var dueAt = crashed.StartedAt + runTime + options.Lease.Ttl + options.RetryDelay;
        return dueAt < now ? dueAt : now;
    }

    private CronSchedule Schedule() => new(Cron, TimeZone, IdOf(Name, Argument));

    private void SkipLateRetry(RecurringJobOptions options, DateTimeOffset now)
    {
        if (options.Missed != MissedOccurrences.Skip || Open is not { Token: 0, IsRequested: false } open)
        {
            return;
        }

        var headStart = open.FailedOn is null ? TimeSpan.Zero : s_headStart;
        if (now - open.RetryAt > options.OverdueAfter + headStart)
        {
            Add(
                new(
                    open.Occurrence,
                    now,
                    RecurringJobOutcome.Skipped,
                    Error: "The next attempt did not start in time."));
            Open = null;
        }
    }

    private static RecurringJobOutcome OutcomeOf(OpenOccurrence open, AttemptResult result, RecurringJobOptions options)
    {
        if (result.Outcome == RecurringJobOutcome.Succeeded)
        {
            return result.Outcome;
        }

        if (open.IsCancelled)
        {
            return RecurringJobOutcome.Cancelled;
        }

        var maxAttempts = open.IsRequested ? 1 : options.MaxAttempts;
        var isLast = options.AtMostOnce || open.Crashes >= MaxCrashes || open.Failures >= maxAttempts;
        return isLast ? RecurringJobOutcome.GivenUp : result.Outcome;
    }

    private OpenOccurrence? TakeNext(RecurringJobOptions options, DateTimeOffset now)
    {
        if (RequestedAt is { } requested)
        {
            RequestedAt = null;
            return new() { Occurrence = Schedule().InZone(requested), IsRequested = true };
        }

        if (NextRun() is not { } next || next > now)
        {
            return null;
        }

        var occurrence = next;
        if (options.Missed != MissedOccurrences.RunAll)
        {
            occurrence = Schedule().Latest(HandledUntil, now) ?? next;
        }

        var isTooLate = options.Missed == MissedOccurrences.Skip && now - occurrence > options.OverdueAfter;
        var skippedUntil = isTooLate ? occurrence : occurrence.AddSeconds(-1);
        SkipUntil(skippedUntil, now, "they did not start in time");
        HandledUntil = occurrence;
        return isTooLate ? null : new() { Occurrence = occurrence };
    }

    private void SkipUntil(DateTimeOffset until, DateTimeOffset now, string reason)
    {
        var schedule = Schedule();
        if (schedule.Latest(HandledUntil, until) is { } last)
        {
            var first = schedule.Next(HandledUntil)!.Value;
            var error = $"The occurrences up to {last:O} were skipped, because {reason}.";
            Add(new(first, now, RecurringJobOutcome.Skipped, Error: error));
        }

        if (until > HandledUntil)
        {
            HandledUntil = until;
        }
    }

    private void Add(RecurringJobRun run)
    {
        if (run.Outcome is RecurringJobOutcome.Skipped or RecurringJobOutcome.GivenUp)
        {
            HasDropped = true;
        }
        else if (run.Outcome == RecurringJobOutcome.Succeeded)
        {
            HasDropped = false;
        }

        History = [run, .. History.Take(MaxHistory - 1)];
        Added.Add(run);
    }
}

/// <summary>An occurrence that is running, or that waits for its next attempt.</summary>
internal sealed class OpenOccurrence
{
    public DateTimeOffset Occurrence { get; set; }

    public bool IsRequested { get; set; }

    public bool IsCancelled { get; set; }

    /// <summary>Gets or sets the fencing token of the running attempt; 0 between two attempts.</summary>
    public long Token { get; set; }

    /// <summary>
    /// Gets or sets the fencing token of the first attempt. It identifies the occurrence, and is higher in later ones.
    /// </summary>
    public long? FirstToken { get; set; }

    public DateTimeOffset StartedAt { get; set; }

    /// <summary>Gets or sets the earliest time of the next attempt; null while an attempt holds the lease.</summary>
    public DateTimeOffset? RetryAt { get; set; }

    public Guid? FailedOn { get; set; }

    public int Failures { get; set; }

    public int Interruptions { get; set; }

    public int Crashes { get; set; }
}

/// <summary>The result of an attempt, as its instance saw it.</summary>
internal sealed record AttemptResult(
    RecurringJobOutcome Outcome,
    TimeSpan? Duration,
    string? Error,
    Guid? Instance = null);
