using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Renews the definition of one job name in Redis, raises its alarms, and replaces lost events.</summary>
/// <remarks>Safe for concurrent use.</remarks>
internal sealed class JobMonitor(JobDefinition job, GroupContext group, JobEnvironment environment)
{
    // Within one service, two classes are normal during a rollout that renames the class.
    private static readonly TimeSpan s_rolloutPeriod = TimeSpan.FromMinutes(30);

    private readonly JobAlarms.Alarm _overdue = environment.Alarms.Create(job.Name, LogLevel.Warning);
    private readonly JobAlarms.Alarm _conflict = environment.Alarms.Create(job.Name, LogLevel.Error);

    // An instance that starts takes over the name, even from another class.
    private volatile bool _isStarting;

    // The timestamp since which another class has the name; 0 while this one has it.
    private long _replacedAt;

    // Each check looks for lost events in one page of jobs.
    private string? _nextPage;

    public JobDefinition Job => job;

    public async Task RunAsync(CancellationToken stopping)
    {
        _isStarting = true;
        using var unavailable = environment.Alarms.Create(job.Name, LogLevel.Warning);
        await Loop.EveryAsync(environment.Store.CheckInterval, environment.Clock, CheckAsync, Report, stopping, startNow: true)
            .ConfigureAwait(false);
        _overdue.Clear();
        _conflict.Clear();

        async Task CheckAsync()
        {
            await WaitUntilActiveAsync(unavailable, stopping).ConfigureAwait(false);
            await TryClaimNameAsync(stopping).ConfigureAwait(false);
            if (await CheckOverdueAsync(stopping).ConfigureAwait(false))
            {
                await ReplaceLostEventsAsync(stopping).ConfigureAwait(false);
            }

            unavailable.Clear();
        }

        void Report(Exception e)
        {
            if (!RegionNotActiveException.IsCauseOf(e))
            {
                var text = $"The schedule of the job {job.Name} is unavailable.";
                unavailable.Raise(ServiceFindings.OfFailedWork($"job-schedule:{job.Name}", text, e), e);
            }
        }
    }

    /// <summary>Returns false if another class uses the name of the job. This instance then takes no runs.</summary>
    public async Task<bool> TryClaimNameAsync(CancellationToken cancellationToken)
    {
        var isStarting = _isStarting;
        var storedClass = await environment.Store.SaveDeclarationAsync(job, isStarting, cancellationToken).ConfigureAwait(false);
        var isOtherClass = storedClass is not null && storedClass != job.Declaration.Class;
        var isReplaced = isOtherClass && !isStarting;
        _isStarting = false;
        group.IsSuspended = isReplaced;
        if (isReplaced)
        {
            Interlocked.CompareExchange(ref _replacedAt, environment.Clock.GetTimestamp(), 0);
        }
        else
        {
            Volatile.Write(ref _replacedAt, 0);
        }

        var isConflict = isOtherClass && !await MayBeRolloutAsync(cancellationToken).ConfigureAwait(false);
        var conflict = isConflict ? DescribeConflict(storedClass!) : null;
        if (isStarting)
        {
            LogStartWarnings(conflict);
        }

        _conflict.Set(isReplaced ? conflict : null);
        return !isReplaced;
    }

    /// <summary>Updates the alarm for overdue jobs, and returns true if it is raised.</summary>
    public async Task<bool> CheckOverdueAsync(CancellationToken cancellationToken)
    {
        var overdue = await environment.Store.ListOverdueAsync(job, cancellationToken).ConfigureAwait(false);
        _overdue.Set(JobFindings.OfOverdue(job.Name, overdue));
        return overdue.Length > 0;
    }

    /// <summary>
    /// Waits until the region is active. Clears the alarms if it turns out to be the standby, because the active region
    /// then watches the job. While the region's servers are down, its role is unknown, so the alarms stay.
    /// </summary>
    private async Task WaitUntilActiveAsync(JobAlarms.Alarm unavailable, CancellationToken stopping)
    {
        var active = environment.Region.WaitUntilActiveAsync(stopping);
        while (!active.IsCompleted)
        {
            if (environment.Region.IsStandby)
            {
                unavailable.Clear();
                _overdue.Clear();
                _conflict.Clear();
            }

            await active.WaitAsync(environment.Store.CheckInterval, environment.Clock, CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await active.ConfigureAwait(false);
    }

    /// <summary>Gives a new event to each job that is due although the queue is empty, for example because its keys were deleted.</summary>
    private async Task ReplaceLostEventsAsync(CancellationToken stopping)
    {
        var now = await environment.Store.Clock.NowAsync(stopping).ConfigureAwait(false);
        var page = await environment.Store.ListAsync(job, _nextPage, stopping).ConfigureAwait(false);
        var queue = await environment.Groups.DescribeAsync(job.Stream.Name, group.Name, stopping).ConfigureAwait(false);
        if (queue is not { Lag: 0, Pending: 0 })
        {
            return;
        }

        _nextPage = page.Next;
        foreach (var due in page.Items.Where(NeedsEvent))
        {
            await environment.Store.ChangeAsync(job, due.Argument, ReplaceIfUnchanged, leases: [], stopping).ConfigureAwait(false);

            void ReplaceIfUnchanged(RecurringJobState state, DateTimeOffset _)
                => state.HasLostEvent = state.EventTag == due.EventTag && state.Open?.StartedAt == due.Open?.StartedAt;
        }

        // An instance that lacks the time zone of a job leaves it without an event, even before it is due.
        bool NeedsEvent(RecurringJobState state)
            => state.Open is not null || (state.DueAt() is { } dueAt && (dueAt <= now || state.EventTag is null));
    }

    private async Task<bool> MayBeRolloutAsync(CancellationToken cancellationToken)
    {
        var replacedAt = Volatile.Read(ref _replacedAt);
        if (replacedAt != 0 && environment.Clock.GetElapsedTime(replacedAt) >= s_rolloutPeriod)
        {
            return false;
        }

        return !await environment.IsOfOtherServiceAsync(job.Name, cancellationToken).ConfigureAwait(false);
    }

    private Finding DescribeConflict(string storedClass)
    {
        var text = $"The classes '{storedClass}' and '{job.Declaration.Class}' both use the job name {job.Name}, and only "
            + "the one that started last runs.";
        return new Finding(FindingSeverity.Warning, "Shared name", $"job-name:{job.Name}", text)
        {
            Remedy = "Use two names, unless a rollout is still replacing one class with the other.",
        };
    }

    private void LogStartWarnings(Finding? conflict)
    {
        if (conflict is not null)
        {
            environment.Logger.LogWarning("{Problem}", conflict.ToString());
        }

        if (job.Cron is null)
        {
            return;
        }

        var schedule = new CronSchedule(job.Cron, job.Declaration.TimeZone, job.Name);
        if (schedule.Next(environment.Clock.GetUtcNow()) is null)
        {
            environment.Logger.LogWarning("The job {Job} has no further occurrence. It runs only on request.", job.Name);
        }
    }
}
