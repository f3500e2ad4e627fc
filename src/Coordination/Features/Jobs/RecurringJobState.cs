using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>
/// The record of one job, and all rules for its changes. The methods do no I/O, and run inside the transactions of
/// <see cref="JobStore"/>.
/// </summary>
/// <remarks>
/// The record contains the schedule, so old and new instances follow the same one during a deployment. The stored
/// names are short, because each tenant can have a job.
/// </remarks>
[LibraryRecord($"{RecordType.JobPrefix}state")]
internal sealed class RecurringJobState
{
    public const int MaxHistory = 10;

    /// <summary>
    /// The number of interruptions from which an occurrence degrades the health. It is still repeated.
    /// </summary>
    public const int AlarmingInterruptions = 5;

    private const string Crashed = "The instance crashed or lost its connection.";

    // Without a time limit, a run counts as stuck after this time, even if no next occurrence is waiting.
    private static readonly TimeSpan s_longestExpectedRun = TimeSpan.FromDays(1);

    [JsonIgnore]
    public string Name { get; set; } = "";

    [JsonIgnore]
    public string? Argument { get; set; }

    /// <summary>Gets or sets the cron expression; empty if the job does not exist.</summary>
    public string Cron { get; set; } = "";

    [JsonPropertyName("zone")]
    public string TimeZone { get; set; } = "";

    /// <summary>
    /// Gets or sets the time up to which all occurrences have started or were skipped. It never decreases.
    /// </summary>
    [JsonPropertyName("until")]
    public DateTimeOffset HandledUntil { get; set; }

    [JsonPropertyName("paused")]
    public bool IsPaused { get; set; }

    [JsonPropertyName("request")]
    public DateTimeOffset? RequestedAt { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether an occurrence was skipped or given up since the last success.
    /// </summary>
    [JsonPropertyName("dropped")]
    public bool HasDropped { get; set; }

    /// <summary>
    /// Gets or sets the <see cref="JobEvent.Tag"/> of the event for the open or the next occurrence; null if there is none.
    /// </summary>
    [JsonPropertyName("tag")]
    public string? EventTag { get; set; }

    public OpenOccurrence? Open { get; set; }

    [JsonPropertyName("runs")]
    public List<RecurringJobRun> History { get; set; } = [];

    /// <summary>Gets the entries that were added to <see cref="History"/> since the record was read.</summary>
    [JsonIgnore]
    public List<RecurringJobRun> Added { get; } = [];

    /// <summary>Gets or sets a value indicating whether the current change must add the job's event to the queue again.</summary>
    [JsonIgnore]
    public bool HasLostEvent { get; set; }

    [JsonIgnore]
    public bool Exists => Cron.Length > 0;

    /// <summary>Gets a value indicating whether this system lacks the job's time zone, for example after a new base image.</summary>
    /// <remarks>The job then has no due time here. An instance that has the zone gives it a new event.</remarks>
    private bool LacksTimeZone => Exists && !TimeZoneInfo.TryFindSystemTimeZoneById(TimeZone, out _);

    public static string IdOf(string name, string? argument) => argument is null ? name : $"{name}:{argument}";

    public DateTimeOffset? NextRun() => IsPaused || !Exists || LacksTimeZone ? null : Schedule().Next(HandledUntil);

    /// <summary>Returns the time of the next occurrence that has not started; null if there is none.</summary>
    public DateTimeOffset? DueAt() => LacksTimeZone ? null : RequestedAt ?? NextRun();

    /// <summary>Returns true if the current event is still the right one after a change.</summary>
    public bool KeepsEvent(DateTimeOffset? formerDueAt) => Open is not null || (EventTag is not null && DueAt() == formerDueAt);

    /// <summary>
    /// Returns the time from which the job degrades the health, unless it makes progress; null for never.
    /// </summary>
    public DateTimeOffset? AlarmAt(RedisJobOptions options)
    {
        var missesOccurrences = HasDropped || LacksTimeZone;
        if ((missesOccurrences && !IsPaused) || Open?.Interruptions >= AlarmingInterruptions)
        {
            return DateTimeOffset.UnixEpoch;
        }

        DateTimeOffset?[] dueTimes = [NextRun(), RequestedAt, Open?.RetryAt, ExpectedEnd(options)];
        return dueTimes.Min() + options.OverdueAfter;
    }

    /// <summary>Returns the reason for <see cref="AlarmAt"/>.</summary>
    public OverdueJob ExplainAlarm()
    {
        var id = IdOf(Name, Argument);
        var dropped = History.Find(run => run.Outcome is RecurringJobOutcome.Skipped or RecurringJobOutcome.GivenUp);
        return this switch
        {
            { LacksTimeZone: true } => new(id, OverdueCause.UnknownTimeZone),
            { Open.Interruptions: >= AlarmingInterruptions } => new(id, OverdueCause.Interrupted, History.FirstOrDefault()?.Error),
            { HasDropped: true } when dropped?.Outcome == RecurringJobOutcome.Skipped => new(id, OverdueCause.Skipped),
            { HasDropped: true } => new(id, OverdueCause.GivenUp, dropped?.Error),
            { Open.Token: > 0 } => new(id, OverdueCause.StillRunning),
            _ => new(id, OverdueCause.NotStarted),
        };
    }

    public RecurringJobStatus ToStatus()
    {
        var runs = History;
        if (Open is { Token: not 0 })
        {
            runs = [new(Open.Occurrence, Open.StartedAt, RecurringJobOutcome.Running), .. History];
        }

        return new RecurringJobStatus(Name, Argument, Cron, TimeZone, IsPaused, NextRun(), runs) { RequestedAt = RequestedAt };
    }

    public void Reschedule(string cron, string timeZone, DateTimeOffset now)
    {
        if (cron == Cron && timeZone == TimeZone)
        {
            return;
        }

        if (LacksTimeZone)
        {
            // The missed occurrences can only be calculated in the new zone.
            TimeZone = timeZone;
        }

        if (Exists)
        {
            SkipUntil(now, now, "the schedule was changed");
        }
        else
        {
            HandledUntil = now;
        }

        Cron = cron;
        TimeZone = timeZone;
    }

    /// <summary>Removes the job. If the pause is kept, it applies again when the job gets a new schedule.</summary>
    public void Remove(bool keepsPause)
    {
        Cron = "";
        IsPaused &= keepsPause;
        RequestedAt = null;
        HasDropped = false;
        Close();
    }

    /// <summary>Records the start of an attempt, unless there is nothing to run. The caller may repeat the call.</summary>
    /// <param name="token">The fencing token of the caller's lease, which identifies the attempt.</param>
    /// <param name="options">The options of the job.</param>
    /// <param name="now">The current time.</param>
    public bool TryStart(long token, RedisJobOptions options, DateTimeOffset now)
    {
        if (Open is null)
        {
            Open = TakeNext(options, now);
        }
        else if (Open.Token != token)
        {
            PrepareRetry(Open, options, now);
        }

        if (Open is null)
        {
            Close();
            return false;
        }

        Open.Token = token;
        Open.StartedAt = now;
        Open.RetryAt = null;
        return true;
    }

    /// <summary>
    /// Records the end of an attempt. Does nothing if it is already recorded, or if another attempt has started.
    /// </summary>
    public void End(long token, AttemptResult result, RedisJobOptions options, DateTimeOffset now)
    {
        if (Open is not { } open || open.Token != token)
        {
            return;
        }

        var isCancelled = open.IsCancelled && result.Outcome != RecurringJobOutcome.Succeeded;
        var outcome = isCancelled ? RecurringJobOutcome.Cancelled : result.Outcome;
        Add(new(open.Occurrence, open.StartedAt, outcome, result.Duration, result.Message));
        open.Token = 0;
        open.RetryAt = now + result.RetryDelay(options);
        if (outcome == RecurringJobOutcome.Interrupted)
        {
            open.Interruptions++;
        }
        else if (outcome != RecurringJobOutcome.Failed)
        {
            Close();
        }
    }

    /// <summary>Ends the occurrence, and corrects the outcome of its last attempt to Succeeded or GivenUp.</summary>
    public void Finish(RecurringJobOutcome outcome)
    {
        if (Open is { } open)
        {
            var last = new RecurringJobRun(open.Occurrence, open.StartedAt, outcome, Error: Crashed);
            if (open.Token == 0 && History.Find(run => run.Occurrence == open.Occurrence) is { } recorded)
            {
                History.Remove(recorded);
                last = recorded with { Outcome = outcome };
            }

            Add(outcome == RecurringJobOutcome.Succeeded ? last with { Error = null } : last);
        }

        Close();
    }

    public void Cancel(DateTimeOffset now)
    {
        RequestedAt = null;
        if (Open is { Token: 0 })
        {
            Add(new(Open.Occurrence, now, RecurringJobOutcome.Cancelled, Error: "An operator cancelled the next attempt."));
            Close();
        }

        Open?.IsCancelled = true;
    }

    // The next occurrence needs a new event, because the queue keeps the attempts and the mark for each event.
    private void Close()
    {
        Open = null;
        EventTag = null;
    }

    /// <summary>Returns the time by which the running attempt should have ended; null if none is running.</summary>
    private DateTimeOffset? ExpectedEnd(RedisJobOptions options)
    {
        if (Open is null || Open.Token == 0)
        {
            return null;
        }

        var hasLimit = options.TimeLimit != Timeout.InfiniteTimeSpan;
        return Open.StartedAt + (hasLimit ? options.TimeLimit : s_longestExpectedRun);
    }

    private CronSchedule Schedule() => new(Cron, TimeZone, IdOf(Name, Argument));

    /// <summary>Records a crash of the last attempt, and ends an occurrence that must not start again.</summary>
    private void PrepareRetry(OpenOccurrence open, RedisJobOptions options, DateTimeOffset now)
    {
        if (open.Token != 0)
        {
            // The time of the crash is unknown. If the job has a time limit, assume that the run lasted that long.
            var runTime = options.TimeLimit == Timeout.InfiniteTimeSpan ? TimeSpan.Zero : options.TimeLimit;
            var crash = new AttemptResult(RecurringJobOutcome.Interrupted, new TimeoutException(Crashed));
            End(open.Token, crash, options, open.StartedAt + runTime + options.Lease.Ttl);
        }

        var maySkip = options.Missed == MissedOccurrences.Skip && Open is { IsRequested: false };
        if (options.AtMostOnce)
        {
            Finish(RecurringJobOutcome.GivenUp);
        }
        else if (maySkip && now - open.RetryAt > options.OverdueAfter)
        {
            Add(new(open.Occurrence, now, RecurringJobOutcome.Skipped, Error: "The next attempt did not start in time."));
            Close();
        }
    }

    private OpenOccurrence? TakeNext(RedisJobOptions options, DateTimeOffset now)
    {
        if (LacksTimeZone)
        {
            Add(new(now, now, RecurringJobOutcome.Failed, Error: CronSchedule.DescribeUnknownZone(TimeZone)));
            return null;
        }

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
