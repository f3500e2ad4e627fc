using System.Diagnostics;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Obeys one message, and then takes its process as far as it can go.</summary>
/// <remarks>
/// The queue delivers the messages of each process one at a time. A failed attempt ends its delivery, and a timer requests
/// the next one. A retry inside the queue would hold back cancellations and repairs.
/// </remarks>
internal sealed class ProcessDelivery<T>(ProcessTurn turn, IServiceScopeFactory scopes, ILogger logger)
    where T : class
{
    private ProcessWriter Writer => turn.Writer;

    private ProcessMessage Message => turn.Message;

    private CancellationToken Token => turn.Delivery.Token;

    public async Task HandleAsync()
    {
        Activity.Current?.DisplayName = $"{Writer.Definition.Name}: {Message.Command}";
        Activity.Current?.SetTag("redis.process.id", turn.Id);
        if (Message.Command == ProcessCommand.Continue)
        {
            await turn.LoadAsync().ConfigureAwait(false);
        }
        else
        {
            var isResultPending = !await TryStoreResultFromInboxAsync().ConfigureAwait(false);
            await turn.CommitAnywayAsync((tx, process) => ObeyAsync(tx, process, isResultPending), Token).ConfigureAwait(false);
        }

        if (Message.Command == ProcessCommand.Signal && turn.Process.Status == ProcessStatus.Completed)
        {
            logger.LogInformation(
                "Process {Process} {ProcessId} is completed, and discards a signal {Signal}.",
                Writer.Definition.Name, turn.Id, Message.Payload!.Type);
        }

        while (turn.IsResponsible)
        {
            turn.CountStep();
            await AdvanceAsync().ConfigureAwait(false);
        }
    }

    public async Task GiveUpAsync()
    {
        await turn.LoadAsync().ConfigureAwait(false);
        if (turn.IsResponsible)
        {
            await turn.CommitAsync(rules => rules.NoteDeadLetter(turn.Delivery.GiveUpReason!)).ConfigureAwait(false);
        }
    }

    /// <summary>Stores the result of a failed attempt that has committed in SQL, before a cancellation or a skip leaves its step.</summary>
    /// <returns>false if the step has such a result, and this instance cannot store it; otherwise, true.</returns>
    private async Task<bool> TryStoreResultFromInboxAsync()
    {
        if (turn.Inboxes.IsEmpty || Message.Command is not (ProcessCommand.Cancel or ProcessCommand.Skip))
        {
            return true;
        }

        await turn.LoadAsync().ConfigureAwait(false);
        var process = turn.Process;
        var leavesStep = Message.Command == ProcessCommand.Cancel ? !process.IsUndoing : process.IsAt(Message.Visit);
        if (!process.HasBegun || !leavesStep)
        {
            return true;
        }

        var commit = new StepCommit(turn);
        await commit.CloseAsync().ConfigureAwait(false);
        if (!commit.HasCommitted)
        {
            return true;
        }

        await AdvanceAsync().ConfigureAwait(false);
        if (Message.Command == ProcessCommand.Skip && turn.Process.IsAt(process.Visit))
        {
            await SkipWithStateAsync(commit).ConfigureAwait(false);
        }

        return !turn.Process.IsAt(process.Visit);
    }

    /// <summary>Skips a step that this instance cannot finish, and keeps its committed state for a later undo.</summary>
    private async Task SkipWithStateAsync(StepCommit commit)
    {
        try
        {
            await turn.CommitAsync(WriteAsync, Token).ConfigureAwait(false);
        }
        catch (Exception e) when (!IsInterruption(e))
        {
            // A skip is the operator's last resort, so it must work without the state too.
            logger.LogWarning(
                e,
                "Process {Process} {ProcessId} skips step {Step}, and discards the result of its commit in SQL.",
                Writer.Definition.Name, turn.Id, turn.Process.Step);
        }

        Task WriteAsync(Transaction tx, ProcessRecord process)
        {
            if (commit.Decode().State is T state)
            {
                tx.Set(turn.Id, state);
                turn.Change(tx, process, rules => rules.SkipAfterSuccess());
            }

            return Task.CompletedTask;
        }
    }

    /// <summary>Applies the message. Applying it again has no effect, so it needs no mark.</summary>
    private async Task ObeyAsync(Transaction tx, ProcessRecord process, bool isResultPending)
    {
        if (process.Tag == Message.Tag && Message.Command != ProcessCommand.Cancel)
        {
            // An earlier delivery has obeyed the message, and has not finished the steps that follow.
            return;
        }

        switch (Message.Command)
        {
            case ProcessCommand.Start:
                Writer.Start(tx, process, Message, change => turn.Change(tx, process, change));
                break;
            case ProcessCommand.Signal:
                await ReceiveAsync(tx, process).ConfigureAwait(false);
                break;
            case ProcessCommand.Cancel when isResultPending:
                Writer.Store.DeleteCancellation(tx, turn.Id);
                turn.Change(tx, process, rules => rules.PostponeCancellation(Message.Reason!));
                break;
            case ProcessCommand.Cancel:
                Writer.Store.DeleteCancellation(tx, turn.Id);
                turn.Change(tx, process, rules => rules.Cancel(Message.Reason!));
                break;
            case ProcessCommand.Retry when process.IsAt(Message.Visit):
                turn.Change(tx, process, rules => rules.Retry());
                break;
            case ProcessCommand.Skip when process.IsAt(Message.Visit):
                turn.Change(tx, process, rules => rules.Skip());
                break;
        }
    }

    private async Task ReceiveAsync(Transaction tx, ProcessRecord process)
    {
        var signal = new KeptSignal(Message.Payload!, StreamFields.AppendedAt(turn.Delivery.Context.EntryId));
        var signalId = Message.SignalId ?? Message.Tag;
        var signals = new SignalQueue(Writer.Store, tx, turn.Id, process);
        if (await signals.HasReceivedAsync(signalId).ConfigureAwait(false))
        {
            Writer.Note(tx, turn.Id, process, $"Ignored a repeated signal '{signal.Payload.Type}'.");
            return;
        }

        if (process.HasEnded || process.IsUndoing)
        {
            Writer.Note(tx, turn.Id, process, $"Discarded a signal '{signal.Payload.Type}', because no wait follows.");
            return;
        }

        signals.Add(signalId, signal);
        turn.Change(tx, process, rules => rules.Receive(signal));
    }

    /// <summary>Does the next work of the process, with one commit.</summary>
    private async Task AdvanceAsync()
    {
        if (turn.Process is { Status: null } or { HasEnded: true })
        {
            await turn.CommitAsync(DeleteAsync, Token).ConfigureAwait(false);
            return;
        }

        var scope = scopes.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        StepAttempt<T>? attempt;
        try
        {
            attempt = await CommitOrPrepareAsync(scope.ServiceProvider).ConfigureAwait(false);
        }
        catch (Exception e) when (!IsInterruption(e))
        {
            // No step has run, so trying again is harmless. Another instance or a new release may succeed.
            var obstacle = new ProcessObstacle(e, turn.MayHaveBegun, IsRetried: true);
            await obstacle.CommitAsync(turn, logger).ConfigureAwait(false);
            return;
        }

        if (attempt is not null)
        {
            await attempt.RunAsync().ConfigureAwait(false);
        }
    }

    /// <summary>Returns the attempt of the current step. Work that needs only a transaction is done at once, and returns null.</summary>
    private async Task<StepAttempt<T>?> CommitOrPrepareAsync(IServiceProvider scope)
    {
        var process = turn.Process;
        if (process.Step is null)
        {
            await turn.CommitAsync(BeginOrEndAsync, Token).ConfigureAwait(false);
            return null;
        }

        var step = Writer.Definition.Find(process.Step);
        if (step is null || (process.IsUndoing && !step.HasUndo))
        {
            var missing = process.IsUndoing ? "the undo of the step" : "the step";
            throw Misuse.Create($"The service lacks {missing} '{process.Step}'.");
        }

        if (step is WaitDefinition wait)
        {
            await turn.CommitAsync((tx, current) => WaitAsync(tx, current, wait), Token).ConfigureAwait(false);
            return null;
        }

        ProcessRules.ThrowIfUndoIsUnclear(process, step);
        return await StepAttempt<T>.PrepareAsync(turn, (CallDefinition)step, scope, logger).ConfigureAwait(false);
    }

    /// <summary>Takes a signal that has arrived in time. If there is none, begins the wait, or ends it with a timeout.</summary>
    private async Task WaitAsync(Transaction tx, ProcessRecord process, WaitDefinition wait)
    {
        var state = await turn.GetStateAsync<T>(tx).ConfigureAwait(false);
        var type = Writer.Records.Records.Of(wait.Signal);
        var isWaiting = process.AwaitedSignal is not null;
        var deadline = isWaiting ? process.Deadline : await FindDeadlineAsync(wait, state).ConfigureAwait(false);
        var signals = new SignalQueue(Writer.Store, tx, turn.Id, process);
        var signal = await signals.TakeAsync(type.Name, deadline).ConfigureAwait(false);
        if (signal is null && (!isWaiting || deadline is null))
        {
            // A deadline in the past gets a timer too, because a signal that was in time may still be in the stream.
            turn.Change(tx, process, rules => rules.BeginWait(type.Name, deadline));
            return;
        }

        var next = signal is null ? wait.OnTimeout(state) : wait.OnSignal(state, type.Read(type.Name, signal.Payload.ToRecord()));
        if (next.State is T changed)
        {
            tx.Set(turn.Id, changed);
        }

        var cancellation = await Writer.Store.ReadCancellationAsync(tx, turn.Id).ConfigureAwait(false);
        turn.Change(tx, process, rules => rules.EndWait(wait, hasTimedOut: signal is null, next, cancellation));
    }

    private async Task<DateTimeOffset?> FindDeadlineAsync(WaitDefinition wait, T state)
    {
        if (wait.Timeout is not { } timeout)
        {
            return wait.DeadlineOf(state);
        }

        // The arrival of a signal is on Redis's clock, so the deadline must be too.
        var now = await Writer.Records.Storage.ReadTimeAsync(turn.StateKey, Token).ConfigureAwait(false);
        return now + timeout;
    }

    private async Task BeginOrEndAsync(Transaction tx, ProcessRecord process)
    {
        turn.Change(tx, process, rules => rules.BeginOrEnd());
        if (process.HasEnded && Writer.Definition.OnEnd is { } onEndAsync)
        {
            var ended = new ProcessInfo(Writer.Definition.Name, turn.Id, process);
            var state = await turn.GetStateAsync<T>(tx).ConfigureAwait(false);
            await onEndAsync(tx, new ProcessInfo<T>(ended, state)).ConfigureAwait(false);
        }
    }

    private Task DeleteAsync(Transaction tx, ProcessRecord process)
    {
        Writer.Store.Delete(tx, turn.Id, process);
        if (process.HasEnded)
        {
            tx.Delete<T>(turn.Id);
        }

        return Task.CompletedTask;
    }

    /// <summary>Returns true if the queue should deliver the message again, because the process is not the cause.</summary>
    private bool IsInterruption(Exception failure)
    {
        if (Token.IsCancellationRequested || Writer.Records.Storage.IsOwnOutage(failure))
        {
            return true;
        }

        return failure is LeaseLostException or TransactionTimeoutException;
    }
}
