using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Text;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Runs one attempt of a job: acquires its lease, records the start, calls the job, and records the outcome.</summary>
internal sealed class JobRunner(
    JobStore store, ILeaseProvider leases, JobAlarms alarms, IServiceScopeFactory scopes, TimeProvider clock, ILogger<JobRunner> logger)
{
    private const int MaxErrorLength = 500;

    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_pauseAfterError = TimeSpan.FromSeconds(10);

    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "redis.job.run.duration", "Duration of the runs of recurring jobs, by outcome.");

    private readonly Guid _instance = Guid.NewGuid();

    /// <summary>Runs an attempt if it is due and no other instance runs it. Never throws.</summary>
    /// <param name="job">The definition of the job.</param>
    /// <param name="id">The id of the job.</param>
    /// <param name="stopping">The token that prevents the start.</param>
    /// <param name="abort">The token that interrupts the run.</param>
    public async Task RunAsync(JobDefinition job, string id, CancellationToken stopping, CancellationToken abort)
    {
        using var alarm = alarms.Create(job.Name, LogLevel.Warning);
        try
        {
            // The hash tag comes first and the suffix last, so that any argument results in a valid name in the default partition.
            var name = $"job:{HashTag.Default}:{id}:run";
            var options = job.Options.Lease with { AutoRenew = true, WaitTimeout = null, EvenIfFull = job.Options.FreesMemory };
            if (await RetryAsync(() => leases.TryAcquireAsync(name, options, stopping), stopping).ConfigureAwait(false) is { } lease)
            {
                await using var release = lease.ConfigureAwait(false);
                if (await StartAsync(lease).ConfigureAwait(false) is { } state)
                {
                    await EndAsync(lease, await CallAsync(job, id, state, lease, abort).ConfigureAwait(false), abort).ConfigureAwait(false);
                    return;
                }
            }
        }
        catch (Exception e)
        {
            // Another instance continues with the job, and repeats an attempt whose outcome is missing.
            alarm.Set(e is OperationCanceledException ? null : $"This instance cannot start or record the job {id}: {e.Message}", e);
            await Task.Delay(s_pauseAfterError, clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        // The job may still be due. Without a pause, the scheduler would try it again at once.
        await Task.Delay(s_pause, clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // Waits for the replicas as long as it takes. If a failover lost the start, the occurrence could run on two instances.
        async Task<RecurringJobState?> StartAsync(ILease lease)
        {
            RecurringJobState? started = null;
            try
            {
                return await RetryAsync(() => store.ChangeAsync(
                    job, id, (s, now) => started = s.TryStart(lease.FencingToken, _instance, job.Options, now) ? s : null,
                    lease, CancellationToken.None), stopping).ConfigureAwait(false) ? started : null;
            }
            catch (Exception e) when (e is OperationCanceledException or LeaseLostException)
            {
                // The primary may have recorded the start, which would later count as a crash.
                await EndAsync(lease, new(RecurringJobOutcome.Interrupted, null, "The run could not start."), stopping)
                    .ConfigureAwait(false);
                throw;
            }
        }

        Task EndAsync(ILease lease, AttemptResult result, CancellationToken until) => RetryAsync(() => store.ChangeAsync(
            job, id, (s, now) => s.End(lease.FencingToken, result, job.Options, now), null, CancellationToken.None), until);

        async Task<T> RetryAsync<T>(Func<Task<T>> operation, CancellationToken until)
        {
            while (true)
            {
                try
                {
                    var result = await operation().ConfigureAwait(false);
                    alarm.Set(null);
                    return result;
                }
                catch (Exception e) when (e.IsRedisError())
                {
                    alarm.Set($"The job {id} waits for Redis: {e.Message}", e);
                    await Task.Delay(s_pause, clock, until).ConfigureAwait(false);
                }
            }
        }
    }

    /// <summary>Returns true for the name of a lease that <see cref="RunAsync"/> acquires.</summary>
    public static bool IsLeaseOfRun(string name) => name.StartsWith($"job:{HashTag.Default}:", StringComparison.Ordinal);

    private async Task<AttemptResult> CallAsync(
        JobDefinition job, string id, RecurringJobState state, ILease lease, CancellationToken abort)
    {
        var (open, start) = (state.Open!, clock.GetTimestamp());
        using var limit = new CancellationTokenSource(job.Options.TimeLimit, clock);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, lease.LostToken, abort);
        using var ended = new CancellationTokenSource();
        var keepAlive = Loop.EveryAsync(RecurringJobState.CheckInterval / 2, clock, async () =>
        {
            if (!await store.KeepAliveAsync(job, id, lease.FencingToken, ended.Token).ConfigureAwait(false))
            {
                await ending.CancelAsync().ConfigureAwait(false);
            }
        }, e => logger.LogDebug(e, "Could not check whether the job {Job} was cancelled.", id), ended.Token);

        using var activity = CoordinationDiagnostics.ActivitySource.StartActivity($"run {job.Name}");
        activity?.SetTag("redis.job.argument", state.Argument).SetTag("redis.job.occurrence", $"{open.Occurrence:O}")
            .SetTag("redis.job.attempt", open.Failures + 1).SetTag("redis.job.next_run", state.NextRun()?.ToString("O"));
        // Run the job on another thread. Otherwise, a job that blocks its thread could not be reported for ignoring cancellation.
        var run = Background.Start(() => Task.Run(async () =>
        {
            Activity.Current = activity;
            try
            {
                using var work = store.BeginAttempt(job, id, open).Enter();
                var scope = ScopedLease.CreateScope(scopes, lease);
                await using var disposal = scope.ConfigureAwait(false);
                var instance = (IRecurringJob)scope.ServiceProvider.GetRequiredService(job.Class);
                var context = new RecurringJobContext(job.Name, state.Argument, open.Occurrence) { Work = work };
                await work.Writes.RunAsync(() => instance.RunAsync(context, ending.Token)).ConfigureAwait(false);
                return Judge(null);
            }
            catch (Exception e)
            {
                return Judge(e);
            }
        }, CancellationToken.None));
        await alarms.WatchAsync(run, job.Name, $"The job {id}", ending.Token).ConfigureAwait(false);
        var ((outcome, error), duration) = (await run.ConfigureAwait(false), clock.GetElapsedTime(start));
        await ended.CancelAsync().ConfigureAwait(false);
        await keepAlive.ConfigureAwait(false);

        s_duration.Record(
            duration.TotalSeconds, new("redis.job.name", job.Name), new("redis.job.outcome", outcome.ToString().ToLowerInvariant()));
        if (error is not null)
        {
            activity.Fail(error);
            logger.Log(outcome == RecurringJobOutcome.Failed ? LogLevel.Error : LogLevel.Debug, error,
                "The job {Job} of {Occurrence:O} failed in attempt {Attempt}.", id, open.Occurrence, open.Failures + 1);
        }
        var message = error?.Message[..Math.Min(error.Message.Length, MaxErrorLength)];
        // A record must not contain half of a surrogate pair. The conversion replaces it.
        var validMessage = message is null ? null : Encoding.UTF8.GetString(Encoding.UTF8.GetBytes(message));
        return new(outcome, duration, validMessage, _instance);

        // The tokens count more than the exception, because a job may return normally when it is cancelled.
        (RecurringJobOutcome, Exception?) Judge(Exception? thrown)
            => limit.IsCancellationRequested
                ? (RecurringJobOutcome.Failed, new TimeoutException($"The run exceeded its time limit of {job.Options.TimeLimit}.", thrown))
            : abort.IsCancellationRequested
                ? (RecurringJobOutcome.Interrupted, new OperationCanceledException("The instance stopped before the run finished.", thrown))
            : !lease.IsHeld ? (RecurringJobOutcome.Interrupted, new LeaseLostException(lease.Resource))
            : ending.IsCancellationRequested
                ? (RecurringJobOutcome.Cancelled, new OperationCanceledException("The run was cancelled on request.", thrown))
            : thrown is null ? (RecurringJobOutcome.Succeeded, null)
            : (RedisFailure.IsOutage(thrown) ? RecurringJobOutcome.Interrupted : RecurringJobOutcome.Failed, thrown);
    }
}
