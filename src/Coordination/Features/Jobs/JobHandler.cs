using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Handles the <see cref="JobEvent"/> of all jobs that share a name: calls the job, and records its history.</summary>
/// <remarks>The queue decides when and where a run starts, whether it is repeated, and when it is given up.</remarks>
internal sealed class JobHandler : EventRoute
{
    private const string Work = "start or record a run";

    private static readonly TimeSpan s_retryDelay = TimeSpan.FromMilliseconds(500);

    // A stored format: the key of the job's CommitIn contains it.
    private const string EventName = "job-event";

    private readonly JobDefinition _job;
    private readonly JobEnvironment _environment;

    public JobHandler(JobDefinition job, JobEnvironment environment)
        : base(new EventType(typeof(JobEvent), new EventOptions { Name = EventName }, job.Stream, JobJson.Default.Options))
    {
        _job = job;
        _environment = environment;

        var options = job.ToGroupOptions(idleInterval: Store.CheckInterval * 2);
        if (job.Options.CommitPartition is { } declared)
        {
            options.CommitPartitions[typeof(JobEvent)] = declared;
        }

        var routes = new EventRoutes([this], options);
        Group = new GroupContext(job.Stream, routes, options, environment.Records, environment.Clock, environment.Logger)
        {
            // The application's middleware must not stop the library's own jobs.
            Pipeline = job.ServiceKey is null ? environment.Pipeline : WorkPipeline.Empty,
        };
        Monitor = new JobMonitor(job, Group, environment);
    }

    public GroupContext Group { get; }

    public JobMonitor Monitor { get; }

    private JobStore Store => _environment.Store;

    public override Task<DeliveryDecision> OnAlreadyCommittedAsync(Delivery delivery)
        => GuardAsync(delivery, token => FinishAsync(delivery, RecurringJobOutcome.Succeeded, token));

    public override Task<DeliveryDecision> GiveUpAsync(Delivery delivery)
    {
        return GuardAsync(delivery, async token =>
        {
            // The last attempt may have committed in SQL although it has failed.
            var hasCommitted = await delivery.IsInInboxAsync(_environment.Scopes).ConfigureAwait(false);
            var outcome = hasCommitted ? RecurringJobOutcome.Succeeded : RecurringJobOutcome.GivenUp;
            return await FinishAsync(delivery, outcome, token).ConfigureAwait(false);
        });
    }

    public override Task<DeliveryDecision> HandleAsync(Delivery delivery)
        => GuardAsync(delivery, token => RunAsync(delivery, token));

    /// <summary>Updates the health after some work. A failure outside the job's code does not use up an attempt.</summary>
    private async Task<DeliveryDecision> GuardAsync(
        Delivery delivery,
        Func<CancellationToken, Task<DeliveryDecision>> workAsync)
    {
        // The delivery gets another token while the job's code runs.
        var interrupted = delivery.Token;
        try
        {
            var decision = await workAsync(interrupted).ConfigureAwait(false);
            if (decision.IsAcknowledged)
            {
                await Monitor.CheckOverdueAsync(interrupted).ConfigureAwait(false);
                Group.Failures.Clear(_job.Stream.Parts[0], Work);
            }

            return decision;
        }
        catch (Exception e)
        {
            if (e is not OperationCanceledException)
            {
                Report(e);
            }

            return delivery.Deferred(s_retryDelay);
        }
    }

    private async Task<DeliveryDecision> RunAsync(Delivery delivery, CancellationToken interrupted)
    {
        var due = JobEvent.Parse(delivery.Context.EventId);
        if (await Store.IsObsoleteAsync(_job, due, interrupted).ConfigureAwait(false))
        {
            return delivery.Handled();
        }

        // Such a job does not run again, so only the inbox shows that an interrupted attempt has committed in SQL.
        var mayGiveUp = _job.Options.AtMostOnce && delivery.IsRepeated;
        if (mayGiveUp && await delivery.IsInInboxAsync(_environment.Scopes).ConfigureAwait(false))
        {
            return await FinishAsync(delivery, RecurringJobOutcome.Succeeded, interrupted).ConfigureAwait(false);
        }

        if (await TryAcquireAsync(due, interrupted).ConfigureAwait(false) is not { } lease)
        {
            return delivery.Deferred(s_retryDelay);
        }

        RecurringJobState state;
        AttemptResult result;
        var token = lease.FencingToken;
        await using (lease.ConfigureAwait(false))
        {
            state = await RecordAsync(due, (job, now) => job.TryStart(token, _job.Options, now), [lease], interrupted)
                .ConfigureAwait(false);
            if (state.Open?.Token != token)
            {
                return delivery.Handled();
            }

            var attempt = new JobAttempt(_job, state, lease, delivery, _environment);
            result = await attempt.RunAsync().ConfigureAwait(false);
        }

        state = await RecordAsync(due, (job, now) => job.End(token, result, _job.Options, now), [], interrupted)
            .ConfigureAwait(false);
        if (state.EventTag != due.Tag)
        {
            return delivery.Handled();
        }

        return result.Decision ?? delivery.Deferred(result.RetryDelay(_job.Options));
    }

    private async Task<DeliveryDecision> FinishAsync(Delivery delivery, RecurringJobOutcome outcome, CancellationToken interrupted)
    {
        var due = JobEvent.Parse(delivery.Context.EventId);
        await RecordAsync(due, (job, _) => job.Finish(outcome), [], interrupted).ConfigureAwait(false);

        // The job's history records a failure, so there is no dead letter.
        return outcome == RecurringJobOutcome.Succeeded ? delivery.Handled() : new(EntryOutcome.Skipped);
    }

    /// <summary>
    /// Acquires the lease that provides the fencing token. It also keeps a run from starting while a cancelled one
    /// continues.
    /// </summary>
    private async Task<ILease?> TryAcquireAsync(JobEvent due, CancellationToken cancellationToken)
    {
        if (!await Monitor.TryClaimNameAsync(cancellationToken).ConfigureAwait(false))
        {
            return null;
        }

        // The hash tag comes first and the suffix last, so that any argument results in a valid name.
        var name = $"job:{HashTag.Default}/{_job.IdOf(due.Argument)}:run";
        var options = _job.Options.Lease with { WaitTimeout = null, EvenIfFull = _job.Options.FreesMemory };
        return await _environment.Leases.TryAcquireAsync(name, options, cancellationToken).ConfigureAwait(false);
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

    private void Report(Exception failure) => Group.Failures.Report(_job.Stream.Parts[0], Work, failure, LogLevel.Warning);
}
