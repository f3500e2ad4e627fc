using System.Diagnostics;
using System.Diagnostics.Metrics;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>One call of a job's code, which is cancelled when it must end.</summary>
/// <remarks>
/// A job does not use the timer of <see cref="AttemptLimit"/>, because the consumer would then abandon a job that ignores
/// its token, although it still holds its lease.
/// </remarks>
internal sealed class JobAttempt(
    JobDefinition job,
    RecurringJobState state,
    ILease lease,
    Delivery delivery,
    JobEnvironment environment)
{
    private static readonly TimeSpan s_cancellationCheckInterval = TimeSpan.FromSeconds(1);

    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "redis.job.run.duration",
        "Duration of the runs of recurring jobs, by outcome.");

    private readonly string _id = job.IdOf(state.Argument);
    private readonly RecurringJobContext _context = new(job.Name, state.Argument, state.Open!.Occurrence) { Work = delivery };

    /// <summary>Calls the job, and waits for it even if it ignores its cancellation. Never throws.</summary>
    public async Task<AttemptResult> RunAsync()
    {
        var interrupted = delivery.Run.Limit.Signal;
        var clock = environment.Clock;
        var start = clock.GetTimestamp();
        var ending = new CancellationSignal();
        using var timeLimit = new CancellationTokenSource(job.Options.TimeLimit, DeadlineClock.For(clock));
        using var onTimeLimit = timeLimit.Token.UnsafeRegister(_ => ending.Cancel(), state: null);
        using var onInterruption = ending.Follow(interrupted);
        using var onLoss = ILeaseHandle.LossOf(lease) is { } loss ? ending.Follow(loss) : lease.LostToken.Register(ending.Cancel);
        using var ended = new CancellationTokenSource();
        var watching = WatchForCancellationAsync(ending, ended.Token);
        DescribeSpan();

        var run = delivery.CallAsync(environment.Scopes, CallAsync, ending.Token);
        await environment.Alarms.WatchAsync(run, job.Name, $"The job {_id}", ending.Token).ConfigureAwait(false);
        var result = new AttemptResult(RecurringJobOutcome.Succeeded);
        try
        {
            await run.ConfigureAwait(false);
        }
        catch when (timeLimit.IsCancellationRequested)
        {
            result = Decide(new TimeoutException($"The run exceeded its time limit of {job.Options.TimeLimit}."));
        }
        catch when (!lease.IsHeld)
        {
            result = new(RecurringJobOutcome.Interrupted, new LeaseLostException(lease.Resource));
        }
        catch when (interrupted.Token.IsCancellationRequested)
        {
            var error = new OperationCanceledException("The instance stopped before the run finished.");
            result = new(RecurringJobOutcome.Interrupted, error);
        }
        catch when (ending.Token.IsCancellationRequested)
        {
            result = new(RecurringJobOutcome.Cancelled, new OperationCanceledException("The run was cancelled on request."));
        }
        catch (RetryLaterException e)
        {
            // A job can delay only itself, whatever the scope of the exception.
            result = new(RecurringJobOutcome.Interrupted, e);
        }
        catch (Exception e)
        {
            result = Decide(e);
        }

        var duration = clock.GetElapsedTime(start);
        var outcome = result.Outcome.ToString().ToLowerInvariant();
        s_duration.RecordSafely(duration.TotalSeconds, [new("redis.job.name", job.Name), new("redis.job.outcome", outcome)]);
        await ended.CancelAsync().ConfigureAwait(false);
        await watching.ConfigureAwait(false);
        return result with { Duration = duration };
    }

    private async Task CallAsync(IServiceProvider scope)
    {
        // Leave the caller's thread, so that the caller can report a job that blocks and ignores cancellation.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        scope.GetRequiredService<ScopedLease>().Lease = lease;
        var work = new WorkContext { Kind = WorkKind.Job, Name = job.Name, Id = state.Argument, Type = job.Class };
        await delivery.RunPipelineAsync(scope, work, CreateAndRunAsync).ConfigureAwait(false);

        Task CreateAndRunAsync()
        {
            var instance = (IRecurringJob)scope.GetRequiredKeyedService(job.Class, job.ServiceKey);
            return instance.RunAsync(_context, delivery.Token);
        }
    }

    private AttemptResult Decide(Exception failure)
    {
        var options = job.Options;
        var maxAttempts = options.AtMostOnce || state.Open!.IsRequested ? 1 : options.MaxAttempts;
        var retries = new RetryPolicy(maxAttempts, options.RetryDelay, options.RetryDelay);
        var decision = retries.Decide(delivery.Attempts, failure, environment.Records.Storage);
        var outcome = decision.BlamesEvent ? RecurringJobOutcome.Failed : RecurringJobOutcome.Interrupted;
        return new AttemptResult(outcome, failure) { Decision = decision };
    }

    /// <summary>Cancels the run when an operator has cancelled its occurrence, or when its job was removed.</summary>
    private Task WatchForCancellationAsync(CancellationSignal ending, CancellationToken ended)
    {
        environment.Store.CancellationCheckRequested += CheckAsync;
        ended.Register(() => environment.Store.CancellationCheckRequested -= CheckAsync);
        return Background.Start(() => Loop.EveryAsync(s_cancellationCheckInterval, environment.Clock, CheckAsync, Log, ended));

        async Task CheckAsync()
        {
            var current = await environment.Store.GetAsync(job, state.Argument, ended).ConfigureAwait(false);
            if (current.Open is not { IsCancelled: false } open || open.Token != lease.FencingToken)
            {
                await ending.CancelAsync().ConfigureAwait(false);
            }
        }

        void Log(Exception e) => environment.Logger.LogDebug(e, "Could not check whether the job {Job} was cancelled.", _id);
    }

    private void DescribeSpan()
    {
        if (Activity.Current is not { } span)
        {
            return;
        }

        span.DisplayName = $"run {job.Name}";
        span.SetTag("redis.job.argument", state.Argument)
            .SetTag("redis.job.occurrence", $"{_context.Occurrence:O}")
            .SetTag("redis.job.next_run", state.NextRun()?.ToString("O"));
    }
}
