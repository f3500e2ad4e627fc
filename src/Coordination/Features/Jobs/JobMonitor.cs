using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Renews the definition of one job name in Redis, and raises its alarms. Safe for concurrent use.</summary>
internal sealed class JobMonitor(JobDefinition job, GroupContext group, JobEnvironment environment)
{
    private readonly JobAlarms.Alarm _overdue = environment.Alarms.Create(job.Name, LogLevel.Warning);
    private readonly JobAlarms.Alarm _conflict = environment.Alarms.Create(job.Name, LogLevel.Error);

    // An instance that starts takes over the name, even from another class.
    private volatile bool _isStarting;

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
            await environment.Region.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
            await TryClaimNameAsync(stopping).ConfigureAwait(false);
            await CheckOverdueAsync(stopping).ConfigureAwait(false);
            unavailable.Clear();
        }

        void Report(Exception e) => unavailable.Raise($"The schedule of the job {job.Name} is unavailable: {e.Message}", e);
    }

    /// <summary>Returns false if another class uses the name of the job. This instance then takes no runs.</summary>
    public async Task<bool> TryClaimNameAsync(CancellationToken cancellationToken)
    {
        var isStarting = _isStarting;
        var storedClass = await environment.Store.SaveDeclarationAsync(job, isStarting, cancellationToken).ConfigureAwait(false);
        var conflict = DescribeConflict(storedClass);
        if (isStarting)
        {
            _isStarting = false;
            LogStartWarnings(conflict);
            conflict = null;
        }

        _conflict.Set(conflict);
        group.IsSuspended = conflict is not null;
        return conflict is null;
    }

    public async Task CheckOverdueAsync(CancellationToken cancellationToken)
    {
        var ids = await environment.Store.ListOverdueAsync(job, cancellationToken).ConfigureAwait(false);
        var problem = "These jobs are overdue, keep being interrupted, or have not succeeded since an occurrence was "
            + $"skipped or given up: {string.Join(", ", ids)}.";
        _overdue.Set(ids.Length > 0 ? problem : null);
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

    private void LogStartWarnings(string? conflict)
    {
        if (conflict is not null)
        {
            environment.Logger.LogWarning("{Problem}", conflict);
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
