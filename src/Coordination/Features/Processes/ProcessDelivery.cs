using System.Diagnostics;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Handles one message of a process. The queue delivers the messages of each process one at a time.</summary>
/// <remarks>
/// A failed attempt ends its delivery, and a timer requests the next one. A retry inside the queue would hold back
/// cancellations and repairs.
/// </remarks>
internal sealed class ProcessDelivery<T>(ProcessWriter writer, Delivery delivery, IServiceProvider scope)
    where T : class
{
    // The tag already makes such a commit take effect once. If it fails, the final commit can still record the failure.
    private static readonly TransactionOptions s_withoutMark = new() { IsRepeatable = true };

    private readonly ProcessMessage _message = (ProcessMessage)delivery.Event!;
    private (string Key, StoredValue Value)[] _earlierReads = [];

    private string Id => _message.ProcessId;

    private string Name => writer.Definition.Name;

    private RedisStore Records => writer.Records;

    private ILogger Logger => scope.GetRequiredService<ILogger<IProcesses>>();

    public Task HandleAsync(CancellationToken token)
    {
        Activity.Current?.DisplayName = $"{Name}: {_message.Command}";
        Activity.Current?.SetTag("redis.process.id", Id);
        return _message.Command switch
        {
            ProcessCommand.Continue => ContinueAsync(token),
            ProcessCommand.Start => delivery.CommitAsync(tx => writer.StartAsync<T>(tx, _message), options: null, token),
            _ => delivery.CommitAsync(ObeyAsync, options: null, token),
        };
    }

    public Task GiveUpAsync(string reason, CancellationToken token)
    {
        if (_message.Command != ProcessCommand.Continue)
        {
            return Task.CompletedTask;
        }

        return ChangeAsync(rules => rules.GetStuck("The step became a dead letter", reason), token);
    }

    private async Task ObeyAsync(Transaction tx)
    {
        var process = await writer.Store.ReadAsync(tx, Id).ConfigureAwait(false);
        if (process.Status is null && _message.Command is ProcessCommand.Retry or ProcessCommand.Skip)
        {
            return;
        }

        writer.Change(tx, Id, process, _message.Command switch
        {
            ProcessCommand.Signal => rules => rules.Signal(_message.Tag!, _message.Payload!),
            ProcessCommand.Cancel => rules => rules.Cancel(_message.Reason!),
            ProcessCommand.Retry => rules => rules.Retry(_message.Visit),
            _ => rules => rules.Skip(_message.Visit),
        });
    }

    private async Task ContinueAsync(CancellationToken token)
    {
        string[] keys = [writer.Store.KeyOf(Id), writer.State.KeyOf(Id)];
        var values = await Task.WhenAll(keys.Select(key => Records.Storage.ReadAsync(key, token))).ConfigureAwait(false);
        var process = ProcessRecord.Parse(values[0].Value);
        if (process.Step is null || process.Tag != _message.Tag)
        {
            await CommitAsync(ContinueWithoutStep, token).ConfigureAwait(false);
            return;
        }

        _earlierReads = [.. keys.Zip(values)];
        try
        {
            var step = FindStep(process);
            var state = writer.State.Read<T>(keys[1], StoredRecord.Parse(keys[1], values[1].Value))
                ?? throw new PermanentFailureException($"The record with the state of '{Id}' was deleted.");
            await RunOrWaitAsync(step, process, state, token).ConfigureAwait(false);
        }
        catch (Exception e) when (e is InvalidDataException or StreamDecodeException && process.Error != e.Message)
        {
            await ChangeAsync(rules => rules.NoteError("Waits for another instance", e.Message), token).ConfigureAwait(false);
            throw;
        }
    }

    private Task ContinueWithoutStep(Transaction tx, ProcessRecord process)
    {
        if (process.Step is not null)
        {
            // The message looked obsolete only because a former primary has answered the first read.
            throw new RetryLaterException(TimeSpan.Zero);
        }

        if (process is { Status: not null, HasEnded: false })
        {
            writer.Change(tx, Id, process, rules => rules.BeginOrComplete());
            return Task.CompletedTask;
        }

        writer.Store.Delete(tx, Id, process);
        if (process.HasEnded)
        {
            tx.Delete<T>(Id);
        }

        return Task.CompletedTask;
    }

    /// <exception cref="StreamDecodeException">The message must wait for an instance that has the step or its undo.</exception>
    private StepDefinition FindStep(ProcessRecord process)
    {
        if (writer.Definition.Find(process.Step) is { } step && (step.HasUndo || !process.IsUndoing))
        {
            return step;
        }

        var format = StepFormat.Of(Name, process.Step!, process.IsUndoing);
        throw new StreamDecodeException($"The service lacks {format.Subtype}.") { UnknownFormat = format };
    }

    private Task RunOrWaitAsync(StepDefinition step, ProcessRecord process, T state, CancellationToken token)
    {
        Activity.Current?.DisplayName = process.IsUndoing ? $"{Name}: undo {step.Name}" : $"{Name}: {step.Name}";
        object? signal = null;
        if (step.Signal is not null)
        {
            var type = Records.Records.Of(step.Signal);
            if (process.Signals.Find(kept => kept.Type == type.Name) is { } payload)
            {
                signal = type.Read(type.Name, payload.ToRecord());
            }
            else if (process.AwaitedSignal is null)
            {
                return ChangeAsync(rules => rules.BeginWait(type.Name, step.SignalTimeout), token);
            }
        }

        return AttemptAsync(step, state, process.CreateContext(Id, signal), token);
    }

    private async Task AttemptAsync(StepDefinition step, T state, StepContext context, CancellationToken token)
    {
        var stateBefore = writer.State.Schema.Serialize(state);
        var started = Records.Clock.GetTimestamp();
        var outcome = "error";
        delivery.Run.LimitTime(step.Options.Timeout);
        var call = CallAsync();
        try
        {
            var next = await call.WaitAsync(token).ConfigureAwait(false);
            await CommitAsync((tx, process) => StoreAsync(tx, process, next), token).ConfigureAwait(false);
        }
        catch (Exception e) when (IsOutcomeOfStep(e, call))
        {
            outcome = e is RetryLaterException ? "postponed" : "error";
            var failure = token.IsCancellationRequested
                ? new TimeoutException($"The step has exceeded its Timeout of {step.Options.Timeout}.", e)
                : e;
            await FailAsync(step, context, failure).ConfigureAwait(false);
        }
        finally
        {
            ProcessMetrics.RecordAttempt(Name, step, context, outcome, Records.Clock.GetElapsedTime(started));

            // The next message of the process waits until the call ends, or until the consumer abandons it.
            await ((Task)call).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        async Task<Next> CallAsync()
        {
            // Leave the caller's thread, so that a step that blocks can still time out.
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            return await step.CallAsync(scope, state, context, token).ConfigureAwait(false);
        }

        async Task StoreAsync(Transaction tx, ProcessRecord process, Next next)
        {
            next = await StoreStateAsync(tx, next, stateBefore).ConfigureAwait(false);
            foreach (var changeAsync in context.Changes)
            {
                await changeAsync(tx).ConfigureAwait(false);
            }

            if (context.Signal is not null)
            {
                var type = Records.Records.Of(step.Signal!);
                process.Signals.RemoveAt(process.Signals.FindIndex(kept => kept.Type == type.Name));
            }

            writer.Change(tx, Id, process, rules => rules.Apply(step, next));
            outcome = next.FailureReason is null ? "done" : "failed";
        }
    }

    /// <summary>Stores the state that a step has returned, and returns the step's result.</summary>
    private async Task<Next> StoreStateAsync(Transaction tx, Next next, byte[] stateBefore)
    {
        var current = await tx.GetAsync<T>(Id).ConfigureAwait(false) ?? throw new RetryLaterException(TimeSpan.Zero);
        if (next.DecideAsync is not null)
        {
            next = await next.DecideAsync(current, tx).ConfigureAwait(false);
        }
        else if (next.State is not null && !writer.State.Schema.Serialize(current).SequenceEqual(stateBefore))
        {
            // The step's result would overwrite that change.
            throw new InvalidOperationException("Other code has changed the state during the step. Use a signal instead.");
        }

        if (next.State is T state)
        {
            tx.Set(Id, state);
        }

        return next;
    }

    /// <summary>Returns false if the queue must handle an exception, because the step is not at fault.</summary>
    private bool IsOutcomeOfStep(Exception failure, Task call)
    {
        var needsOtherInstance = call.IsCompletedSuccessfully && failure is InvalidDataException;
        var holdsOthers = failure is RetryLaterException { Scope: not RetryScope.Event };
        return !needsOtherInstance && !holdsOthers && !delivery.Run.IsCancelled && !RedisFailure.IsOutage(failure);
    }

    private Task<bool> FailAsync(StepDefinition step, StepContext context, Exception failure)
    {
        var isUndo = context.UndoReason is not null;
        var retries = step.Options.RetriesOf(isUndo);
        var decision = retries.Decide(new EntryAttempts { Failures = context.Attempt - 1 }, failure, isCancelled: false);
        if (decision.BlamesEvent)
        {
            Activity.Current.Fail(failure);
            Logger.Log(
                isUndo && decision.Outcome == EntryOutcome.GivenUp ? LogLevel.Error : LogLevel.Warning,
                failure,
                "Process {Process} {ProcessId} failed to {Action} step {Step}, attempt {Attempt} of {MaxAttempts}.",
                Name, Id, isUndo ? "undo" : "run", step.Name, context.Attempt, retries.MaxAttempts);
        }

        var write = ToWrite(rules => rules.FailAttempt(decision, failure, retries.MaxAttempts));
        return delivery.CommitAsync(tx => WriteUnlessObsoleteAsync(tx, write), options: null, CancellationToken.None);
    }

    private Task ChangeAsync(Action<ProcessRules> change, CancellationToken token) => CommitAsync(ToWrite(change), token);

    private Func<Transaction, ProcessRecord, Task> ToWrite(Action<ProcessRules> change) => (tx, process) =>
    {
        writer.Change(tx, Id, process, change);
        return Task.CompletedTask;
    };

    private Task CommitAsync(Func<Transaction, ProcessRecord, Task> writeAsync, CancellationToken token)
        => Records.RunAsync(tx => WriteUnlessObsoleteAsync(tx, writeAsync), s_withoutMark, token);

    private async Task WriteUnlessObsoleteAsync(Transaction tx, Func<Transaction, ProcessRecord, Task> writeAsync)
    {
        foreach (var (key, value) in _earlierReads)
        {
            tx.Assume(key, value);
        }

        var process = await writer.Store.ReadAsync(tx, Id).ConfigureAwait(false);
        if (process.Tag == _message.Tag)
        {
            await writeAsync(tx, process).ConfigureAwait(false);
        }
    }
}
