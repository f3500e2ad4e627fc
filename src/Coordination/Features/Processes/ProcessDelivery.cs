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

    private CancellationToken Token => delivery.Token;

    private RedisStore Records => writer.Records;

    public Task HandleAsync()
    {
        Activity.Current?.DisplayName = $"{Name}: {_message.Command}";
        Activity.Current?.SetTag("redis.process.id", Id);
        return _message.Command switch
        {
            ProcessCommand.Continue => ContinueAsync(),
            ProcessCommand.Start => delivery.CommitAsync(tx => writer.StartAsync(tx, _message), options: null, Token),
            _ => delivery.CommitAsync(ObeyAsync, options: null, Token),
        };
    }

    public Task GiveUpAsync() => ChangeAsync(rules => rules.GetStuck("The step became a dead letter", delivery.GiveUpReason!));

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

    private async Task ContinueAsync()
    {
        string[] keys = [writer.Store.KeyOf(Id), writer.State.KeyOf(Id)];
        var values = await Task.WhenAll(keys.Select(key => Records.Storage.ReadAsync(key, Token))).ConfigureAwait(false);
        var process = ProcessRecord.Parse(values[0].Value);
        if (process.Step is null || process.Tag != _message.Tag)
        {
            await CommitAsync(ContinueWithoutStep).ConfigureAwait(false);
            return;
        }

        _earlierReads = [.. keys.Zip(values)];
        try
        {
            var stored = StoredRecord.Parse(keys[1], values[1].Value)
                ?? throw new PermanentFailureException($"The record with the state of '{Id}' was deleted.");
            var step = FindStep(process, stored.Version);
            await RunOrWaitAsync(step, process, writer.State.Read<T>(keys[1], stored)!).ConfigureAwait(false);
        }
        catch (Exception e)
            when (e is StreamDecodeException or InvalidDataException or DuplicateValueException && process.Error != e.Message)
        {
            await ChangeAsync(rules => rules.NoteError("Waits for another instance or a repair", e.Message)).ConfigureAwait(false);
            throw;
        }
    }

    /// <exception cref="StreamDecodeException">Only another instance can run the step.</exception>
    private StepDefinition FindStep(ProcessRecord process, int stateVersion)
    {
        string missing;
        if (writer.Definition.Find(process.Step) is not { } step || (process.IsUndoing && !step.HasUndo))
        {
            missing = process.IsUndoing ? $"the undo of the step '{process.Step}'" : $"the step '{process.Step}'";
        }
        else if (stateVersion > writer.State.Options.Version)
        {
            missing = $"version {stateVersion} of the state";
        }
        else
        {
            return step;
        }

        var format = new EventFormat(Name, stateVersion, Code: ProcessDefinition.CodeOf(process.Step!, process.IsUndoing));
        throw new StreamDecodeException($"The service lacks {missing}.") { UnknownFormat = format };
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

    private Task RunOrWaitAsync(StepDefinition step, ProcessRecord process, T state)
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
                return ChangeAsync(rules => rules.BeginWait(type.Name, step.SignalTimeout));
            }
        }

        return AttemptAsync(step, state, process.CreateContext(Id, signal));
    }

    private async Task AttemptAsync(StepDefinition step, T state, StepContext context)
    {
        var stateBefore = writer.State.Schema.Serialize(state);
        var started = Records.Clock.GetTimestamp();
        var outcome = "error";
        delivery.Run.Limit.StartTimer(step.Options.Timeout, $"The step has exceeded its Timeout of {step.Options.Timeout}.");
        var call = CallAsync();
        try
        {
            var next = await call.WaitAsync(Token).ConfigureAwait(false);
            if (next.DecideAsync is null)
            {
                // The step has succeeded, so a slow commit must not count as its timeout. The commit has its own.
                delivery.Run.Limit.StopTimer();
            }

            await CommitAsync((tx, process) => StoreAsync(tx, process, next)).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            // After the time limit, the step's own exception does not matter.
            var failure = Token.IsCancellationRequested ? new OperationCanceledException(null, e) : e;
            var retries = step.Options.RetriesOf(isUndo: context.UndoReason is not null);
            var decision = delivery.Run.Decide(new EntryAttempts { Failures = context.Attempt - 1 }, failure, retries);
            var isOutcomeOfStep = decision is { BlamesEvent: true } or { Outcome: EntryOutcome.Deferred, Scope: RetryScope.Event };
            var needsUpgradeOrRepair = e is InvalidDataException or DuplicateValueException { ExistedBefore: true };
            var mustWait = call.IsCompletedSuccessfully && needsUpgradeOrRepair;
            if (!isOutcomeOfStep || mustWait)
            {
                throw;
            }

            outcome = decision.BlamesEvent ? "error" : "postponed";
            await FailAsync(step, context, decision, retries.MaxAttempts).ConfigureAwait(false);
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
            return await step.CallAsync(scope, state, context, Token).ConfigureAwait(false);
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
        var (key, before) = _earlierReads[1];
        var stored = await tx.ReadStoredAsync(key).ConfigureAwait(false);

        // A migration changes the key's version even if the value stays the same, so compare the values too.
        var hasChanged = stored.Version != before.Version && !writer.State.Schema.Serialize(current).SequenceEqual(stateBefore);
        if (next.DecideAsync is not null)
        {
            next = await next.DecideAsync(current, tx).ConfigureAwait(false);
        }
        else if (next.State is not null && hasChanged)
        {
            if (StoredRecord.Parse(key, before.Value)!.Version < writer.State.Options.Version)
            {
                // A migration may have run the upcast again and stored a different value, such as a new random id.
                throw new RetryLaterException(TimeSpan.Zero);
            }

            // The step's result would overwrite that change.
            throw new InvalidOperationException("Other code has changed the state during the step. Use a signal instead.");
        }

        if (next.State is T state)
        {
            tx.Set(Id, state);
        }

        return next;
    }

    private Task<bool> FailAsync(StepDefinition step, StepContext context, DeliveryDecision decision, int maxAttempts)
    {
        var isUndo = context.UndoReason is not null;
        if (decision.BlamesEvent)
        {
            Activity.Current.Fail(decision.Cause!);
            scope.GetRequiredService<ILogger<IProcesses>>().Log(
                isUndo && decision.Outcome == EntryOutcome.GivenUp ? LogLevel.Error : LogLevel.Warning,
                decision.Cause,
                "Process {Process} {ProcessId} failed to {Action} step {Step}, attempt {Attempt} of {MaxAttempts}.",
                Name, Id, isUndo ? "undo" : "run", step.Name, context.Attempt, maxAttempts);
        }

        var write = ToWrite(rules => rules.FailAttempt(decision, maxAttempts));
        return delivery.CommitAsync(tx => WriteUnlessObsoleteAsync(tx, write), options: null, CancellationToken.None);
    }

    private Task ChangeAsync(Action<ProcessRules> change) => CommitAsync(ToWrite(change));

    private Func<Transaction, ProcessRecord, Task> ToWrite(Action<ProcessRules> change) => (tx, process) =>
    {
        writer.Change(tx, Id, process, change);
        return Task.CompletedTask;
    };

    private Task CommitAsync(Func<Transaction, ProcessRecord, Task> writeAsync)
        => Records.RunAsync(tx => WriteUnlessObsoleteAsync(tx, writeAsync), s_withoutMark, Token);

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
