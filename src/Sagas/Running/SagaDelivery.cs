using System.Diagnostics;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Obeys one message, and then takes its saga as far as it can go.</summary>
/// <remarks>
/// The queue delivers the messages of each saga one at a time. A failed attempt ends its delivery, and a timer requests
/// the next one. A retry inside the queue would hold back cancellations and repairs.
/// </remarks>
internal sealed class SagaDelivery<T>(SagaTurn turn, IServiceScopeFactory scopes, ILogger logger)
    where T : class
{
    // The reason why the message becomes a dead letter after its commit.
    private string? _rejection;

    private SagaWriter Writer => turn.Writer;

    private SagaMessage Message => turn.Message;

    private CancellationToken Token => turn.Delivery.Token;

    /// <summary>Gets the time at which Redis has appended the message, on Redis's clock.</summary>
    private DateTimeOffset ArrivedAt => StreamFields.AppendedAt(turn.Delivery.Context.EntryId);

    public async Task HandleAsync()
    {
        Activity.Current?.DisplayName = $"{Writer.Definition.Name}: {Message.Command}";
        Activity.Current?.SetTag("redis.saga.id", turn.Id);
        if (Message.Command == SagaCommand.Continue)
        {
            await turn.LoadAsync().ConfigureAwait(false);
        }
        else
        {
            await StoreResultFromInboxAsync().ConfigureAwait(false);
            await turn.CommitAnywayAsync(ObeyAsync, Token).ConfigureAwait(false);
        }

        if (_rejection is not null)
        {
            throw new PermanentFailureException(_rejection);
        }

        if (Message.Command == SagaCommand.Signal && turn.Saga.Status == SagaStatus.Completed)
        {
            logger.LogInformation(
                "Saga {Saga} {SagaId} is completed, and discards a signal {Signal}.",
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

    /// <summary>Stores the result of a failed attempt that has committed in SQL, before a skip or an abort leaves its step.</summary>
    private async Task StoreResultFromInboxAsync()
    {
        if (turn.Inboxes.IsEmpty || Message.Command is not (SagaCommand.Skip or SagaCommand.Abort))
        {
            return;
        }

        await turn.LoadAsync().ConfigureAwait(false);
        var saga = turn.Saga;
        if (!saga.HasBegun || !IsRepairCurrent(saga))
        {
            return;
        }

        var commit = new StepCommit(turn);
        await commit.CloseAsync().ConfigureAwait(false);
        if (commit.HasCommitted)
        {
            await StoreResultAsync(commit, saga.Visit).ConfigureAwait(false);
        }
    }

    private bool IsRepairCurrent(SagaRecord saga) => new UndoRules(Writer.Definition, saga).IsCurrent(Message);

    /// <summary>Finishes a step that has committed in SQL. If that fails, stores only the step's state, for a later undo.</summary>
    private async Task StoreResultAsync(StepCommit commit, int visit)
    {
        await WorkAsync(PrepareStepAsync).ConfigureAwait(false);
        if (!turn.Saga.IsAt(visit))
        {
            return;
        }

        try
        {
            await turn.CommitAsync(WriteAsync, Token).ConfigureAwait(false);
        }
        catch (Exception e) when (!IsInterruption(e))
        {
            // A skip or an abort is the operator's last resort, so it must work without the state too.
            logger.LogWarning(
                e,
                "Saga {Saga} {SagaId} leaves step {Step}, and discards the result of its commit in SQL.",
                Writer.Definition.Name, turn.Id, turn.Saga.Step);
        }

        Task WriteAsync(Transaction tx, SagaRecord saga)
        {
            var next = commit.Decode();
            if (next.State is T state)
            {
                turn.SetState(tx, state, isInput: false);
                turn.Change(tx, saga, rules => rules.AssumeSuccess(next));
            }

            return Task.CompletedTask;
        }
    }

    /// <summary>Applies the message. Applying it again has no effect, so it needs no mark.</summary>
    private async Task ObeyAsync(Transaction tx, SagaRecord saga)
    {
        _rejection = null;
        if (Message.Command == SagaCommand.Cancel)
        {
            Writer.Store.DeleteCancellation(tx, turn.Id);
        }

        var isFirstDeliveryOfRepair = saga.TryDequeueRepair(Message.Tag);
        if (isFirstDeliveryOfRepair)
        {
            Writer.Store.Write(tx, turn.Id, saga);
        }

        // An abort may have got its tag by storing a result from SQL, and must then still take effect.
        if (saga.Tag == Message.Tag && Message.Command != SagaCommand.Abort)
        {
            // An earlier delivery has obeyed the message, and has not finished the steps that follow.
            return;
        }

        switch (Message.Command)
        {
            case SagaCommand.Start:
                await StartAsync(tx, saga).ConfigureAwait(false);
                break;
            case SagaCommand.Signal:
                await ReceiveAsync(tx, saga).ConfigureAwait(false);
                break;
            case SagaCommand.Cancel:
                turn.Change(tx, saga, rules => rules.Cancel(Message.Reason!));
                break;
            case SagaCommand.Retry when IsRepairCurrent(saga):
                turn.Change(tx, saga, rules => rules.Retry());
                break;
            case SagaCommand.Skip when IsRepairCurrent(saga):
                turn.Change(tx, saga, rules => rules.Skip());
                break;
            case SagaCommand.Skip when isFirstDeliveryOfRepair:
                Writer.Note(tx, turn.Id, saga, "Ignored an operator's skip, because the saga has moved on.");
                break;
            case SagaCommand.Abort when IsRepairCurrent(saga):
                turn.Change(tx, saga, rules => rules.Abort());
                break;
            case SagaCommand.Abort when !saga.IsUndoing:
                Writer.Note(tx, turn.Id, saga, "Ignored an operator's abort, because the saga has moved on or made another attempt.");
                break;
        }
    }

    private Task StartAsync(Transaction tx, SagaRecord saga)
    {
        var isIdInUse = saga.Status is not null && saga.Seed != Message.Tag;
        if (isIdInUse && Message.MustBeNew)
        {
            _rejection = $"A saga with the id '{turn.Id}' already exists, so this start from the outbox has started none. "
                + "Start the saga with a new id, or undo what was committed with the start, and delete this dead letter. "
                + "If a repeated start needs no action, pass isRepeatable: true.";
        }

        var start = Message with { Headers = turn.Delivery.Context.Headers };
        return Writer.StartAsync(tx, saga, start, change => turn.Change(tx, saga, change), isInput: false);
    }

    private async Task ReceiveAsync(Transaction tx, SagaRecord saga)
    {
        var signal = new KeptSignal(Message.Payload!, ArrivedAt, Message.SignalId);
        var signalId = Message.SignalId ?? Message.Tag;
        var signals = new SignalQueue(Writer.Store, tx, turn.Id, saga);
        if (await signals.HasReceivedAsync(signalId, Message.Tag).ConfigureAwait(false))
        {
            Writer.Note(tx, turn.Id, saga, $"Ignored a repeated signal '{signal.Payload.Type}'.");
            return;
        }

        var isRejectedType = saga.IsPastAllWaits && saga.RejectsUnconsumed(signal.Payload.Type);
        if (isRejectedType && Message.SignalId is not null)
        {
            var cause = saga.IsUndoing ? "was undone" : "has timed out in a wait";
            _rejection = $"The saga '{turn.Id}' {cause}, so it has not consumed the signal '{signal.Payload.Type}'. "
                + "Undo what the signal reports, such as a payment, and delete this dead letter. "
                + "If a late signal needs no action, send it without a signalId.";
            signals.Reject(signalId, Message.Tag);
            Writer.Note(tx, turn.Id, saga, $"A signal '{signal.Payload.Type}' became a dead letter, because no wait follows.");
            return;
        }

        if (saga.HasEnded || isRejectedType)
        {
            Writer.Note(tx, turn.Id, saga, $"Discarded a signal '{signal.Payload.Type}', because no wait follows.");
            return;
        }

        if (saga.AwaitedSignal is not null && Writer.Definition.Find(saga.Step) is WaitDefinition wait)
        {
            // A release may have changed the type since the wait began.
            saga.AwaitedSignal = Writer.Records.Records.Of(wait.Signal).Name;
        }

        signals.Add(signalId, signal);
        turn.Change(tx, saga, rules => rules.Receive(signal));
    }

    /// <summary>Does the next work of the saga, with one commit.</summary>
    private async Task AdvanceAsync()
    {
        if (turn.Saga is { Status: null } or { HasEnded: true })
        {
            await turn.CommitAsync(DeleteAsync, Token).ConfigureAwait(false);
            return;
        }

        await WorkAsync(CommitOrPrepareAsync).ConfigureAwait(false);
    }

    /// <summary>Runs the attempt that a function returns, if any. If the function throws, the saga is stuck.</summary>
    private async Task WorkAsync(Func<IServiceProvider, Task<StepAttempt<T>?>> prepareAsync)
    {
        var scope = scopes.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        StepAttempt<T>? attempt;
        try
        {
            attempt = await prepareAsync(scope.ServiceProvider).ConfigureAwait(false);
        }
        catch (RetryLaterException later) when (turn.Saga.Step is null)
        {
            // OnEnd or its middleware asks for a delay. If the queue makes the saga wait, resuming ends that wait.
            if (turn.DelaysOthers(later))
            {
                throw;
            }

            await turn.CommitAsync(rules => rules.Postpone(later.Delay)).ConfigureAwait(false);
            return;
        }
        catch (Exception e) when (!IsInterruption(e))
        {
            // No step has run, so trying again is harmless. Another instance or a new release may succeed.
            var obstacle = new SagaObstacle(e, HasCalledStep: false, IsRetried: true);
            await turn.GetStuckAsync(obstacle, logger).ConfigureAwait(false);
            return;
        }

        if (attempt is not null)
        {
            turn.CountAttempt();
            await attempt.RunAsync().ConfigureAwait(false);
        }
    }

    /// <summary>Returns the attempt of the current step. Work that needs only a transaction is done at once, and returns null.</summary>
    private async Task<StepAttempt<T>?> CommitOrPrepareAsync(IServiceProvider scope)
    {
        var rules = turn.Rules;
        var isCancelled = rules.HeedsQueuedCancellation && await turn.FindCancellationAsync().ConfigureAwait(false) is not null;
        switch (rules.ChooseWork(isCancelled, turn.Delivery.Run.MayBePaused, turn.WasInterrupted))
        {
            case NextWork.StoreCancellation:
                await turn.CommitAsync(StoreCancellationAsync, Token).ConfigureAwait(false);
                return null;
            case NextWork.AcceptCancellation:
                return await AcceptCancellationAsync(scope).ConfigureAwait(false);
            case NextWork.Requeue:
                await turn.CommitAsync(current => current.Requeue()).ConfigureAwait(false);
                return null;
            case NextWork.BeginOrEnd:
                await CommitBeginOrEndAsync(scope).ConfigureAwait(false);
                return null;
            default:
                return await PrepareStepAsync(scope).ConfigureAwait(false);
        }
    }

    /// <summary>Stores a cancellation whose message is still in the queue.</summary>
    private async Task StoreCancellationAsync(Transaction tx, SagaRecord saga)
    {
        if (await turn.ReadCancellationAsync(tx).ConfigureAwait(false) is { } reason)
        {
            turn.Change(tx, saga, rules => rules.Cancel(reason));
        }
    }

    /// <summary>Begins the undo. If the step has committed in SQL, returns an attempt that only stores that result.</summary>
    private async Task<StepAttempt<T>?> AcceptCancellationAsync(IServiceProvider scope)
    {
        var commit = new StepCommit(turn);
        if (turn.MayHaveBegun)
        {
            await commit.CloseAsync().ConfigureAwait(false);
        }

        if (commit.HasCommitted)
        {
            return await PrepareStepAsync(scope).ConfigureAwait(false);
        }

        await turn.CommitAsync(rules => rules.AcceptCancellation()).ConfigureAwait(false);
        return null;
    }

    /// <inheritdoc cref="CommitOrPrepareAsync"/>
    private async Task<StepAttempt<T>?> PrepareStepAsync(IServiceProvider scope)
    {
        var saga = turn.Saga;
        var step = Writer.Definition.Find(saga.Step);
        if (step is null || (saga.IsUndoing && !step.HasUndo))
        {
            var missing = saga.IsUndoing ? "the undo of the step" : "the step";
            throw Misuse.Create($"The service lacks {missing} '{saga.Step}'.");
        }

        turn.Undo.ThrowIfLoopIsUnclear(step);
        if (step is WaitDefinition wait)
        {
            await turn.CommitAsync((tx, current) => WaitAsync(tx, current, wait), Token).ConfigureAwait(false);
            return null;
        }

        return await StepAttempt<T>.PrepareAsync(turn, (CallDefinition)step, scope, logger).ConfigureAwait(false);
    }

    /// <summary>Takes a signal that has arrived in time. If there is none, waits, or times out after the deadline.</summary>
    private async Task WaitAsync(Transaction tx, SagaRecord saga, WaitDefinition wait)
    {
        var state = await turn.GetStateAsync<T>(tx).ConfigureAwait(false);
        var type = Writer.Records.Records.Of(wait.Signal);
        var isWaiting = saga.AwaitedSignal is not null;
        var deadline = isWaiting ? saga.Deadline : await FindDeadlineAsync(wait, state).ConfigureAwait(false);
        var signals = new SignalQueue(Writer.Store, tx, turn.Id, saga);
        var signal = await signals.TakeAsync(type.Name, deadline).ConfigureAwait(false);
        if (signal is null && (!isWaiting || !HasArrivedAfter(deadline)))
        {
            // A deadline in the past gets a timer too, because a signal that was in time may still be in the stream.
            turn.Change(tx, saga, rules => rules.BeginWait(type.Name, deadline));
            return;
        }

        var next = signal is null ? wait.OnTimeout(state) : wait.OnSignal(state, type.Read(type.Name, signal.Payload.ToRecord()));
        if (next.State is T changed)
        {
            // An earlier release may have stored a signal above the limit, and the state may keep its content.
            var hasLargeSignal = signal?.Payload.GetJson().Length > InputLimits.MaxValueBytes;
            turn.SetState(tx, changed, isInput: !hasLargeSignal);
        }

        var cancellation = await turn.ReadCancellationAsync(tx).ConfigureAwait(false);
        saga.NoteEndOfWait(type.Name, hasTimedOut: signal is null);
        turn.Change(tx, saga, rules => rules.EndWait(hasTimedOut: signal is null, next, cancellation));
    }

    /// <summary>Returns true if this delivery's message has reached Redis at the deadline or later.</summary>
    /// <remarks>The timer of the deadline is not the only message that wakes a wait. So does the retry of a stuck saga.</remarks>
    private bool HasArrivedAfter(DateTimeOffset? deadline)
    {
        // Redis has timers and entry ids in whole milliseconds.
        return ArrivedAt.ToUnixTimeMilliseconds() >= deadline?.ToUnixTimeMilliseconds();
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

    private Task CommitBeginOrEndAsync(IServiceProvider scope)
    {
        var isBeginning = turn.Saga is { Plan.Count: 0, IsUndoing: false };
        if (isBeginning || Writer.Definition.OnEnd is null)
        {
            return CommitAsync();
        }

        return turn.RunPipelineAsync(WorkKind.OnEnd, scope, CommitAsync);

        Task CommitAsync() => turn.CommitAsync(BeginOrEndAsync, Token);
    }

    private async Task BeginOrEndAsync(Transaction tx, SagaRecord saga)
    {
        turn.Change(tx, saga, rules => rules.BeginOrEnd());
        if (saga.HasEnded && Writer.Definition.OnEnd is { } onEndAsync)
        {
            var ended = new SagaInfo(Writer.Definition.Name, turn.Id, saga);
            var state = await turn.GetStateAsync<T>(tx).ConfigureAwait(false);
            await onEndAsync(tx, new SagaInfo<T>(ended, state)).ConfigureAwait(false);
        }
    }

    private Task DeleteAsync(Transaction tx, SagaRecord saga)
    {
        Writer.Store.Delete(tx, turn.Id, saga);
        if (saga is { HasEnded: true, KeepsState: false })
        {
            tx.Delete<T>(turn.Id);
        }

        return Task.CompletedTask;
    }

    /// <summary>Returns true if the queue should deliver the message again, because the saga is not the cause.</summary>
    private bool IsInterruption(Exception failure)
    {
        if (Token.IsCancellationRequested || Writer.Records.Storage.IsOwnOutage(failure))
        {
            return true;
        }

        return failure is LeaseLostException or TransactionTimeoutException;
    }
}
