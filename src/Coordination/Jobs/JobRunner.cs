using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Text;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Runs one attempt of a job: acquires its lease, records the start, calls the job, and records the outcome.
/// </summary>
internal sealed class JobRunner(
    JobStore store,
    ILeaseProvider leases,
    JobAlarms alarms,
    IServiceScopeFactory scopes,
    TimeProvider clock,
    ILogger<JobRunner> logger)
{
    private const int MaxErrorLength = 500;

    private static readonly TimeSpan s_retryDelay = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_errorDelay = TimeSpan.FromSeconds(10);

    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "redis.job.run.duration",
        "Duration of the runs of recurring jobs, by outcome.");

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
            var attempt = new Attempt(job, id, alarm, stopping, abort);
            if (await TryRunAsync(attempt).ConfigureAwait(false))
            {
                return;
            }
        }
        catch (OperationCanceledException)
        {
            alarm.Clear();
            await DelayAsync(s_errorDelay, stopping).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            // Another instance continues with the job, and repeats an attempt whose outcome is missing.
            alarm.Raise($"This instance cannot start or record the job {id}: {e.Message}", e);
            await DelayAsync(s_errorDelay, stopping).ConfigureAwait(false);
        }

        // The job may still be due. Without a pause, the scheduler would try it again at once.
        await DelayAsync(s_retryDelay, stopping).ConfigureAwait(false);
    }

    /// <summary>Returns true for the name of a lease that <see cref="RunAsync"/> acquires.</summary>
    public static bool IsLeaseOfRun(string name)
        => name.StartsWith($"job:{HashTag.Default}:", StringComparison.Ordinal);

    private static string? MessageOf(Exception? error)
    {
        if (error is null)
        {
            return null;
        }

        var message = error.Message[..Math.Min(error.Message.Length, MaxErrorLength)];

        // A record must not contain half of a surrogate pair. The conversion replaces it.
        return Encoding.UTF8.GetString(Encoding.UTF8.GetBytes(message));
    }

    private static Activity? StartActivity(JobDefinition job, RecurringJobState state)
    {
        var open = state.Open!;
        return CoordinationDiagnostics.ActivitySource.StartActivity($"run {job.Name}")
            ?.SetTag("redis.job.argument", state.Argument)
            .SetTag("redis.job.occurrence", $"{open.Occurrence:O}")
            .SetTag("redis.job.attempt", open.Failures + 1)
            .SetTag("redis.job.next_run", state.NextRun()?.ToString("O"));
    }

    /// <summary>
    /// Decides the outcome. The tokens count more than the exception, because a cancelled job may return normally.
    /// </summary>
    private static RunEnd Classify(
        Attempt attempt,
        ILease lease,
        Exception? thrown,
        CancellationToken timeLimit,
        CancellationToken ending)
    {
        if (timeLimit.IsCancellationRequested)
        {
            var message = $"The run exceeded its time limit of {attempt.Job.Options.TimeLimit}.";
            return new RunEnd(RecurringJobOutcome.Failed, new TimeoutException(message, thrown));
        }

        if (attempt.Abort.IsCancellationRequested)
        {
            var error = new OperationCanceledException("The instance stopped before the run finished.", thrown);
            return new RunEnd(RecurringJobOutcome.Interrupted, error);
        }

        if (!lease.IsHeld)
        {
            return new RunEnd(RecurringJobOutcome.Interrupted, new LeaseLostException(lease.Resource));
        }

        if (ending.IsCancellationRequested)
        {
            var error = new OperationCanceledException("The run was cancelled on request.", thrown);
            return new RunEnd(RecurringJobOutcome.Cancelled, error);
        }

        if (thrown is null)
        {
            return new RunEnd(RecurringJobOutcome.Succeeded, Error: null);
        }

        var outcome = RedisFailure.IsOutage(thrown) ? RecurringJobOutcome.Interrupted : RecurringJobOutcome.Failed;
        return new RunEnd(outcome, thrown);
    }

    /// <summary>Returns false if another instance holds the lease, or if the job is not due.</summary>
    private async Task<bool> TryRunAsync(Attempt attempt)
    {
        var lease = await TryAcquireAsync(attempt).ConfigureAwait(false);
        if (lease is null)
        {
            return false;
        }

        await using var release = lease.ConfigureAwait(false);
        var state = await RecordStartAsync(attempt, lease).ConfigureAwait(false);
        if (state is null)
        {
            return false;
        }

        var result = await SuperviseAsync(attempt, state, lease).ConfigureAwait(false);
        await RecordEndAsync(attempt, lease, result, attempt.Abort).ConfigureAwait(false);
        return true;
    }

    private Task<ILease?> TryAcquireAsync(Attempt attempt)
    {
        // The hash tag comes first and the suffix last, so that any argument results in a valid name in the default
        // partition.
        var name = $"job:{HashTag.Default}:{attempt.Id}:run";
        var options = attempt.Job.Options.Lease with
        {
            AutoRenew = true,
            WaitTimeout = null,
            EvenIfFull = attempt.Job.Options.FreesMemory,
        };
        return RetryAsync(attempt, () => leases.TryAcquireAsync(name, options, attempt.Stopping), attempt.Stopping);
    }

    /// <summary>Returns the job if an attempt has started; otherwise, null.</summary>
    /// <remarks>
    /// Waits for the replicas as long as it takes. If a failover lost the start, the occurrence could run on two
    /// instances.
    /// </remarks>
    private async Task<RecurringJobState?> RecordStartAsync(Attempt attempt, ILease lease)
    {
        try
        {
            return await RetryAsync(
                attempt,
                () => store.TryStartAsync(attempt.Job, attempt.Id, lease, _instance),
                attempt.Stopping).ConfigureAwait(false);
        }
        catch (Exception e) when (e is OperationCanceledException or LeaseLostException)
        {
            // The primary may have recorded the start, which would later count as a crash.
            var result = new AttemptResult(RecurringJobOutcome.Interrupted, null, "The run could not start.");
            await RecordEndAsync(attempt, lease, result, attempt.Stopping).ConfigureAwait(false);
            throw;
        }
    }

    private Task<bool> RecordEndAsync(Attempt attempt, ILease lease, AttemptResult result, CancellationToken until)
        => RetryAsync(attempt, () => store.EndAsync(attempt.Job, attempt.Id, lease.FencingToken, result), until);

    private async Task<T> RetryAsync<T>(Attempt attempt, Func<Task<T>> operation, CancellationToken until)
    {
        while (true)
        {
            try
            {
                var result = await operation().ConfigureAwait(false);
                attempt.Alarm.Clear();
                return result;
            }
            catch (Exception e) when (e.IsRedisError())
            {
                attempt.Alarm.Raise($"The job {attempt.Id} waits for Redis: {e.Message}", e);
                await Task.Delay(s_retryDelay, clock, until).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Calls the job, cancels it when it must end, and reports its outcome.</summary>
    private async Task<AttemptResult> SuperviseAsync(Attempt attempt, RecurringJobState state, ILease lease)
    {
        var job = attempt.Job;
        var start = clock.GetTimestamp();
        using var timeLimit = new CancellationTokenSource(job.Options.TimeLimit, clock);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(
            timeLimit.Token,
            lease.LostToken,
            attempt.Abort);
        using var ended = new CancellationTokenSource();
        var keepAlive = KeepAliveAsync(attempt, lease, ending, ended.Token);
        using var activity = StartActivity(job, state);

        // Run the job on another thread. Otherwise, a job that blocks its thread could not be reported for ignoring
        // cancellation.
        var run = Background.Start(() => Task.Run(CallAndClassifyAsync, CancellationToken.None));
        await alarms.WatchAsync(run, job.Name, $"The job {attempt.Id}", ending.Token).ConfigureAwait(false);
        var end = await run.ConfigureAwait(false);
        var duration = clock.GetElapsedTime(start);

        await ended.CancelAsync().ConfigureAwait(false);
        await keepAlive.ConfigureAwait(false);
        Report(attempt, state.Open!, end, duration, activity);
        return new AttemptResult(end.Outcome, duration, MessageOf(end.Error), _instance);

        async Task<RunEnd> CallAndClassifyAsync()
        {
            Activity.Current = activity;
            try
            {
                var work = new UnitOfWork("A job can run again, so set IsRepeatable.") { MayExceedMemory = job.Options.FreesMemory };
                work.Enter();
                var scope = ScopedLease.CreateScope(scopes, lease);
                await using var disposal = scope.ConfigureAwait(false);

                var instance = (IRecurringJob)scope.ServiceProvider.GetRequiredService(job.Class);
                var context = new RecurringJobContext(job.Name, state.Argument, state.Open!.Occurrence);
                await work.RunAsync(() => instance.RunAsync(context, ending.Token)).ConfigureAwait(false);
                return Classify(attempt, lease, thrown: null, timeLimit.Token, ending.Token);
            }
            catch (Exception e)
            {
                return Classify(attempt, lease, e, timeLimit.Token, ending.Token);
            }
        }
    }

    private Task KeepAliveAsync(Attempt attempt, ILease lease, CancellationTokenSource ending, CancellationToken ended)
    {
        return Loop.EveryAsync(
            RecurringJobState.CheckInterval / 2,
            clock,
            CheckAsync,
            e => logger.LogDebug(e, "Could not check whether the job {Job} was cancelled.", attempt.Id),
            ended);

        async Task CheckAsync()
        {
            var mayContinue = await store.KeepAliveAsync(attempt.Job, attempt.Id, lease.FencingToken, ended)
                .ConfigureAwait(false);
            if (!mayContinue)
            {
                await ending.CancelAsync().ConfigureAwait(false);
            }
        }
    }

    private void Report(Attempt attempt, OpenOccurrence open, RunEnd end, TimeSpan duration, Activity? activity)
    {
        s_duration.Record(
            duration.TotalSeconds,
            new("redis.job.name", attempt.Job.Name),
            new("redis.job.outcome", end.Outcome.ToString().ToLowerInvariant()));
        if (end.Error is null)
        {
            return;
        }

        activity.Fail(end.Error);
        logger.Log(
            end.Outcome == RecurringJobOutcome.Failed ? LogLevel.Error : LogLevel.Debug,
            end.Error,
            "The job {Job} of {Occurrence:O} failed in attempt {Attempt}.",
            attempt.Id,
            open.Occurrence,
            open.Failures + 1);
    }

    private async Task DelayAsync(TimeSpan delay, CancellationToken stopping)
        => await Task.Delay(delay, clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    private sealed record Attempt(
        JobDefinition Job,
        string Id,
        JobAlarms.Alarm Alarm,
        CancellationToken Stopping,
        CancellationToken Abort);

    private sealed record RunEnd(RecurringJobOutcome Outcome, Exception? Error);
}
