using System.Runtime.ExceptionServices;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Handles the <see cref="JobEvent"/> of all jobs that share a name: calls the job, and records its history.</summary>
/// <remarks>The queue decides when and where a run starts, whether it is repeated, and when it is given up.</remarks>
internal sealed class JobHandler : EventRoute
{
    private const string Work = "start or record a run";

    private static readonly TimeSpan s_retryDelay = TimeSpan.FromMilliseconds(500);

    private readonly JobDefinition _job;
    private readonly JobEnvironment _environment;
    private readonly CancellationToken _outOfTime;

    /// <param name="job">The definition of the jobs.</param>
    /// <param name="environment">The shared services.</param>
    /// <param name="outOfTime">The token that is cancelled when the host does not wait any longer.</param>
    public JobHandler(JobDefinition job, JobEnvironment environment, CancellationToken outOfTime)
        : base(new EventType(typeof(JobEvent), new EventOptions(), job.Stream, JobJson.Default.Options))
    {
        _job = job;
        _environment = environment;
        _outOfTime = outOfTime;

        var options = job.ToGroupOptions(idleInterval: Store.CheckInterval * 2);
        if (job.Options.CommitPartition is { } declared)
        {
            options.CommitPartitions[typeof(JobEvent)] = declared;
        }

        var routes = new EventRoutes([this], options);
        Group = new GroupContext(job.Stream, routes, options, environment.Marks, environment.Clock, environment.Logger);
        Monitor = new JobMonitor(job, Group, environment);
    }

    public GroupContext Group { get; }

    public JobMonitor Monitor { get; }

    private JobStore Store => _environment.Store;

    public override Task OnAlreadyCommittedAsync(Delivery delivery, CancellationToken cancellationToken)
        => EndOccurrenceAsync(delivery, RecurringJobOutcome.Succeeded, cancellationToken);

    public override async Task<EntryOutcome> GiveUpAsync(Delivery delivery, CancellationToken cancellationToken)
    {
        // The job's history records the failure, so there is no dead letter.
        await EndOccurrenceAsync(delivery, RecurringJobOutcome.GivenUp, cancellationToken).ConfigureAwait(false);
        return EntryOutcome.Skipped;
    }

    public override async Task HandleAsync(Delivery delivery, CancellationToken cancellationToken)
    {
        using var interrupted = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, _outOfTime);
        Exception? failure;
        try
        {
            failure = await TryRunAsync(delivery, interrupted.Token).ConfigureAwait(false);
            if (failure is null)
            {
                await UpdateHealthAsync(interrupted.Token).ConfigureAwait(false);
                return;
            }
        }
        catch (Exception e) when (e is not RetryLaterException)
        {
            throw Postpone(e);
        }

        ExceptionDispatchInfo.Throw(failure);
    }

    /// <summary>Returns the exception that the queue uses to decide whether to retry; null if no retry is needed.</summary>
    private async Task<Exception?> TryRunAsync(Delivery delivery, CancellationToken interrupted)
    {
        var due = JobEvent.Parse(delivery.Context.EventId);
        if (await Store.IsObsoleteAsync(_job, due, interrupted).ConfigureAwait(false))
        {
            return null;
        }

        RecurringJobState state;
        AttemptResult result;
        var lease = await AcquireAsync(due, interrupted).ConfigureAwait(false);
        var token = lease.FencingToken;
        await using (lease.ConfigureAwait(false))
        {
            state = await RecordAsync(due, (job, now) => job.TryStart(token, _job.Options, now), [lease], interrupted)
                .ConfigureAwait(false);
            if (state.Open?.Token != token)
            {
                return null;
            }

            var attempt = new JobAttempt(_job, state, lease, delivery, _environment);
            result = await attempt.RunAsync(interrupted).ConfigureAwait(false);
        }

        state = await RecordAsync(due, (job, now) => job.End(token, result, _job.Options, now), [], interrupted)
            .ConfigureAwait(false);
        return state.EventTag == due.Tag ? FailureOf(result, state.Open!) : null;
    }

    private Exception? FailureOf(AttemptResult result, OpenOccurrence open)
    {
        var hasFailed = result.Outcome == RecurringJobOutcome.Failed;
        if (hasFailed && (_job.Options.AtMostOnce || open.IsRequested))
        {
            // The consumer logs only the failures that are not permanent.
            _environment.Logger.LogWarning(result.Error, "The only attempt of the job {Job} has failed.", _job.Name);
            return new PermanentFailureException(result.Error!.Message);
        }

        return hasFailed || DeliveryRules.IsInterruption(result.Error)
            ? result.Error
            : new RetryLaterException(result.RetryDelay(_job.Options));
    }

    private async Task EndOccurrenceAsync(Delivery delivery, RecurringJobOutcome outcome, CancellationToken interrupted)
    {
        var due = JobEvent.Parse(delivery.Context.EventId);
        try
        {
            await RecordAsync(due, (job, _) => job.Finish(outcome), [], interrupted).ConfigureAwait(false);
            await UpdateHealthAsync(interrupted).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            throw Postpone(e);
        }
    }

    private async Task UpdateHealthAsync(CancellationToken cancellationToken)
    {
        await Monitor.CheckOverdueAsync(cancellationToken).ConfigureAwait(false);
        Group.Failures.Clear(_job.Stream.Parts[0], Work);
    }

    /// <summary>
    /// Acquires the lease that provides the fencing token. It also keeps a run from starting while a cancelled one
    /// continues.
    /// </summary>
    private async Task<ILease> AcquireAsync(JobEvent due, CancellationToken cancellationToken)
    {
        if (!await Monitor.TryClaimNameAsync(cancellationToken).ConfigureAwait(false))
        {
            throw new RetryLaterException(s_retryDelay);
        }

        // The hash tag comes first and the suffix last, so that any argument results in a valid name.
        var name = $"job:{HashTag.Default}:{_job.IdOf(due.Argument)}:run";
        var options = _job.Options.Lease with { AutoRenew = true, WaitTimeout = null, EvenIfFull = _job.Options.FreesMemory };
        var lease = await _environment.Leases.TryAcquireAsync(name, options, cancellationToken).ConfigureAwait(false);
        return lease ?? throw new RetryLaterException(s_retryDelay);
    }

    /// <summary>Changes a job, unless the event is obsolete. Returns the state of the job.</summary>
    /// <remarks>Waits for the end of an outage. A new delivery could not know whether the job's code has run.</remarks>
    private async Task<RecurringJobState> RecordAsync(JobEvent due, JobChange change, ILease[] leases, CancellationToken until)
    {
        while (true)
        {
            try
            {
                var state = await Store.ChangeAsync(_job, due.Argument, ChangeIfCurrent, leases, CancellationToken.None)
                    .ConfigureAwait(false);
                Group.Failures.Clear(_job.Stream.Parts[0], Work);
                return state;
            }
            catch (Exception e) when (e.IsRedisError() && e is not LeaseLostException)
            {
                Report(e);
                await Task.Delay(s_retryDelay, _environment.Clock, until).ConfigureAwait(false);
            }
        }

        void ChangeIfCurrent(RecurringJobState state, DateTimeOffset now)
        {
            if (state.EventTag == due.Tag)
            {
                change(state, now);
            }
        }
    }

    /// <summary>Reports a failure outside the job's code, which must not use up an attempt.</summary>
    private RetryLaterException Postpone(Exception failure)
    {
        if (failure is not OperationCanceledException)
        {
            Report(failure);
        }

        return new RetryLaterException(s_retryDelay);
    }

    private void Report(Exception failure) => Group.Failures.Report(_job.Stream.Parts[0], Work, failure, LogLevel.Warning);
}
