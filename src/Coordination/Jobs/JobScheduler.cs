using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Starts the due jobs with one name, and raises their alarms. Every instance does this, and a lease decides each race.</summary>
internal sealed class JobScheduler(
    JobDefinition job, JobStore store, JobRunner runner, JobAlarms alarms, IJobClock jobClock, RegionRole region,
    TimeProvider clock, ILogger<JobScheduler> logger)
{
    private const int MaxNamedInAlarm = 3;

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
        using JobAlarms.Alarm unreadable = alarms.Create(job.Name, LogLevel.Warning), overdue = alarms.Create(job.Name, LogLevel.Warning),
            conflict = alarms.Create(job.Name, LogLevel.Error);
        while (!stopping.IsCancellationRequested)
        {
            var wake = _wake = new(TaskCreationOptions.RunContinuationsAsynchronously);
            var sleep = RecurringJobState.CheckInterval;
            try
            {
                await region.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
                var now = await jobClock.NowAsync(stopping).ConfigureAwait(false);
                if (await DeclareAsync(now, conflict, stopping).ConfigureAwait(false))
                {
                    // Reads more than this instance can start, because the other instances compete for the same jobs.
                    var due = await store.FirstAsync(job.Name, JobStore.Due, job.Options.MaxConcurrency * 10, stopping)
                        .ConfigureAwait(false);
                    Start([.. due.Where(entry => entry.At <= now).Select(entry => entry.Id)], stopping, abort.Token);
                    var late = await store.FirstAsync(job.Name, JobStore.Overdue, MaxNamedInAlarm, stopping).ConfigureAwait(false);
                    overdue.Set(string.Join(", ", late.Where(entry => entry.At <= now).Select(entry => entry.Id)) is { Length: > 0 } ids
                        ? "These jobs are overdue, keep being interrupted, or have not succeeded since an occurrence was skipped or given "
                            + $"up: {ids}." : null);
                    sleep = due.Concat(late).Select(entry => entry.At > now ? entry.At - now : RecurringJobState.CheckInterval)
                        .Append(store.IdleInterval).Min();
                }
                unreadable.Set(null);
            }
            catch (Exception e)
            {
                unreadable.Set(stopping.IsCancellationRequested ? null : $"The schedule of the job {job.Name} is unavailable: {e.Message}", e);
            }
            Task woken = Task.WhenAny([wake.Task, .. _runs.Values]);
            await woken.WaitAsync(sleep, clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            // Completes the combined task, which a long run would otherwise keep in memory.
            Wake();
            _runs.Where(run => run.Value.IsCompleted).ToList().ForEach(run => _runs.Remove(run.Key));
        }
        Task runs = Task.WhenAll(_runs.Values);
        await runs.WaitAsync(job.Options.ShutdownTimeout, clock, CancellationToken.None)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await abort.CancelAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await runs.ConfigureAwait(false);
    }

    /// <summary>Returns false if another class uses the name of the job. This instance then leaves the job to that class.</summary>
    private async Task<bool> DeclareAsync(DateTimeOffset now, JobAlarms.Alarm conflict, CancellationToken stopping)
    {
        var other = await store.DeclareAsync(job, _isStarting, now, stopping).ConfigureAwait(false);
        var problem = other is null || other == job.Declaration.Class ? null
            : $"The classes '{other}' and '{job.Declaration.Class}' both use the job name {job.Name}, and only the one that started last "
                + "runs. Use two names, unless a deployment is renaming the class.";
        if (_isStarting && problem is not null)
        {
            logger.LogWarning("{Problem}", problem);
            problem = null;
        }
        if (_isStarting && job.Cron is not null && new CronSchedule(job.Cron, job.Declaration.TimeZone, job.Name).Next(now) is null)
        {
            logger.LogWarning("The job {Job} has no further occurrence. It runs only on request.", job.Name);
        }
        _isStarting = false;
        conflict.Set(problem);
        return problem is null;
    }

    private void Start(string[] due, CancellationToken stopping, CancellationToken abort)
    {
        // Otherwise, all instances would compete for the same first jobs.
        Random.Shared.Shuffle(due);
        foreach (var id in due.Where(id => _runs.Count < job.Options.MaxConcurrency && !_runs.ContainsKey(id)))
        {
            _runs[id] = runner.RunAsync(job, id, stopping, abort);
        }
    }
}
