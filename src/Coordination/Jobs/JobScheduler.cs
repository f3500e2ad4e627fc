using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Runs the schedule of one job class: starts its runs when they are due, and raises its alarms. Every instance of the
/// service does this, and a lease decides which of them gets a run.
/// </summary>
internal sealed class JobScheduler(
    JobDefinition job,
    JobStore store,
    JobRunner runner,
    JobAlarms alarms,
    IJobClock jobClock,
    RegionRole region,
    TimeProvider clock,
    ILogger<JobScheduler> logger)
{
    private const int MaxNamedInAlarm = 3;

    // An instance reads more due jobs than it can start, because the other instances compete for the same jobs.
    private const int CandidatesPerRun = 10;

    // Only the loop of RunAsync uses this dictionary.
    private readonly Dictionary<string, Task> _runs = new(StringComparer.Ordinal);
    private volatile TaskCompletionSource? _wake;
    private bool _isStarting = true;

    public JobDefinition Job => job;

    /// <summary>Makes the loop check Redis now.</summary>
    public void Wake() => _wake?.TrySetResult();

    /// <summary>Starts jobs until the host stops, and then waits for the current runs. Never throws.</summary>
    /// <param name="stopping">The token that is cancelled when the host begins to stop.</param>
    /// <param name="outOfTime">The token that is cancelled when the host does not wait any longer.</param>
    public async Task RunAsync(CancellationToken stopping, CancellationToken outOfTime)
    {
        using var abort = CancellationTokenSource.CreateLinkedTokenSource(outOfTime);
        using var unavailableAlarm = alarms.Create(job.Name, LogLevel.Warning);
        using var overdueAlarm = alarms.Create(job.Name, LogLevel.Warning);
        using var conflictAlarm = alarms.Create(job.Name, LogLevel.Error);
        using var restoreAlarm = alarms.Create(job.Name, LogLevel.Warning);

        while (!stopping.IsCancellationRequested)
        {
            var wake = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _wake = wake;

            var delay = RecurringJobState.CheckInterval;
            try
            {
                delay = await PollAsync(overdueAlarm, conflictAlarm, restoreAlarm, stopping, abort.Token)
                    .ConfigureAwait(false);
                unavailableAlarm.Clear();
            }
            catch (Exception) when (stopping.IsCancellationRequested)
            {
                unavailableAlarm.Clear();
            }
            catch (Exception e)
            {
                unavailableAlarm.Raise($"The schedule of the job {job.Name} is unavailable: {e.Message}", e);
            }

            Task woken = Task.WhenAny([wake.Task, .. _runs.Values]);
            await woken.WaitAsync(delay, clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

            // Until the WhenAny task completes, each run holds a reference to it. A long run would collect one per poll.
            wake.TrySetResult();
            RemoveCompletedRuns();
        }

        await DrainAsync(abort).ConfigureAwait(false);
    }

    private static string[] GetIdsDueBy(DateTimeOffset now, ScheduledJob[] jobs)
        => [.. jobs.Where(entry => entry.At <= now).Select(entry => entry.Id)];

    /// <summary>A job whose time has passed may be running elsewhere, so it is checked at a fixed interval.</summary>
    private static TimeSpan GetTimeUntilCheck(ScheduledJob entry, DateTimeOffset now)
        => entry.At > now ? entry.At - now : RecurringJobState.CheckInterval;

    private static void UpdateOverdueAlarm(JobAlarms.Alarm alarm, string[] ids)
    {
        if (ids.Length == 0)
        {
            alarm.Clear();
            return;
        }

        alarm.Raise(
            "These jobs are overdue, keep being interrupted, or have not succeeded since an occurrence was skipped or "
            + $"given up: {string.Join(", ", ids)}.");
    }

    /// <summary>Starts the jobs that are due, and returns the time until the next poll.</summary>
    private async Task<TimeSpan> PollAsync(
        JobAlarms.Alarm overdueAlarm,
        JobAlarms.Alarm conflictAlarm,
        JobAlarms.Alarm restoreAlarm,
        CancellationToken stopping,
        CancellationToken abort)
    {
        await region.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
        var now = await jobClock.NowAsync(stopping).ConfigureAwait(false);
        if (!await TryClaimNameAsync(now, conflictAlarm, stopping).ConfigureAwait(false))
        {
            return RecurringJobState.CheckInterval;
        }

        var count = job.Options.MaxConcurrency * CandidatesPerRun;
        var due = await store.ListEarliestAsync(job.Name, JobStore.Due, count, stopping).ConfigureAwait(false);
        var dueIds = GetIdsDueBy(now, due);
        if (dueIds.Length > 0 && await region.IsHeldAfterRestoreAsync(stopping).ConfigureAwait(false))
        {
            restoreAlarm.Raise($"The job {job.Name} waits. {RestoreHold.Reason}");
            return RecurringJobState.CheckInterval;
        }

        restoreAlarm.Clear();
        Start(dueIds, stopping, abort);

        var late = await store.ListEarliestAsync(job.Name, JobStore.Overdue, MaxNamedInAlarm, stopping).ConfigureAwait(false);
        UpdateOverdueAlarm(overdueAlarm, GetIdsDueBy(now, late));

        // Polls again when the first of these jobs needs attention, but no later than after the idle interval.
        return due.Concat(late)
            .Select(entry => GetTimeUntilCheck(entry, now))
            .Append(store.IdleInterval)
            .Min();
    }

    /// <summary>
    /// Returns false if another class uses the name of the job. This instance then leaves the job to that class.
    /// </summary>
    private async Task<bool> TryClaimNameAsync(DateTimeOffset now, JobAlarms.Alarm conflictAlarm, CancellationToken stopping)
    {
        var storedClass = await store.SaveDeclarationAsync(job, _isStarting, now, stopping).ConfigureAwait(false);
        var problem = DescribeConflict(storedClass);
        if (_isStarting)
        {
            // An instance that starts takes over the name, so a conflict does not stop it.
            LogStartWarnings(problem, now);
            _isStarting = false;
            return true;
        }

        if (problem is not null)
        {
            conflictAlarm.Raise(problem);
            return false;
        }

        conflictAlarm.Clear();
        return true;
    }

    private string? DescribeConflict(string? storedClass)
    {
        if (storedClass is null || storedClass == job.Declaration.Class)
        {
            return null;
        }

        return $"The classes '{storedClass}' and '{job.Declaration.Class}' both use the job name {job.Name}, and only "
            + "the one that started last runs. Use two names, unless a deployment is renaming the class.";
    }

    private void LogStartWarnings(string? conflict, DateTimeOffset now)
    {
        if (conflict is not null)
        {
            logger.LogWarning("{Problem}", conflict);
        }

        if (job.Cron is null)
        {
            return;
        }

        var schedule = new CronSchedule(job.Cron, job.Declaration.TimeZone, job.Name);
        if (schedule.Next(now) is null)
        {
            logger.LogWarning("The job {Job} has no further occurrence. It runs only on request.", job.Name);
        }
    }

    private void Start(string[] due, CancellationToken stopping, CancellationToken abort)
    {
        // Otherwise, all instances would compete for the same first jobs.
        Random.Shared.Shuffle(due);
        foreach (var id in due)
        {
            if (_runs.Count < job.Options.MaxConcurrency && !_runs.ContainsKey(id))
            {
                _runs[id] = runner.RunAsync(job, id, stopping, abort);
            }
        }
    }

    private void RemoveCompletedRuns()
    {
        foreach (var (id, run) in _runs)
        {
            if (run.IsCompleted)
            {
                _runs.Remove(id);
            }
        }
    }

    /// <summary>Waits for the current runs, and interrupts them after the shutdown timeout.</summary>
    private async Task DrainAsync(CancellationTokenSource abort)
    {
        var runs = Task.WhenAll(_runs.Values);
        await runs.WaitAsync(job.Options.ShutdownTimeout, clock, CancellationToken.None)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await abort.CancelAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await runs.ConfigureAwait(false);
    }
}
