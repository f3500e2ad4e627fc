using System.Diagnostics;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>One call of a step or its undo, and the commit of its result or failure.</summary>
internal sealed class StepAttempt<T>
    where T : class
{
    private readonly SagaTurn _turn;
    private readonly CallDefinition _step;
    private readonly ILogger _logger;
    private readonly IServiceProvider _scope;
    private readonly StoredValue _stored;
    private readonly T _state;
    private readonly byte[] _stateBefore;
    private readonly StepCommit _inbox;
    private readonly StepContext _context;
    private readonly bool _hasEarlierAttempt;
    private Task? _work;
    private Task<Next>? _call;
    private bool _isCreating;
    private bool _isRecordingStart;
    private bool _hasReturned;
    private string _outcome = "error";

    private StepAttempt(SagaTurn turn, CallDefinition step, IServiceProvider scope, ILogger logger, StoredValue stored)
    {
        _turn = turn;
        _step = step;
        _logger = logger;
        _stored = stored;
        var record = StoredRecord.Parse(turn.StateKey, stored.Value) ?? throw SagaObstacle.StateWasDeleted(turn.Id);
        _state = Writer.State.Read<T>(turn.StateKey, record)!;
        _stateBefore = Writer.State.Schema.Serialize(_state);
        _inbox = new StepCommit(turn) { StoredState = record };
        _context = CreateContext(turn, _inbox);
        _scope = scope;
        _hasEarlierAttempt = turn.MayHaveBegun;
    }

    private SagaWriter Writer => _turn.Writer;

    private Delivery Delivery => _turn.Delivery;

    private bool IsUndo => _context.UndoReason is not null;

    private bool HasCalledStep => _call is not null;

    /// <summary>Reads the state. If this throws, the step has not run.</summary>
    public static async Task<StepAttempt<T>> PrepareAsync(SagaTurn turn, CallDefinition step, IServiceProvider scope, ILogger logger)
    {
        var stored = await turn.ReadStateAsync().ConfigureAwait(false);
        return new StepAttempt<T>(turn, step, scope, logger, stored);
    }

    /// <summary>Runs the attempt. Throws if the queue must deliver the message again.</summary>
    public async Task RunAsync()
    {
        Delivery.Token.ThrowIfCancellationRequested();
        var span = StartSpan();
        using var spanEnd = span.StopAtExit();
        var started = Writer.Records.Clock.GetTimestamp();
        Delivery.Run.Limit.StartTimer(_step.Options.Timeout, $"The step has exceeded its Timeout of {_step.Options.Timeout}.");
        try
        {
            await CommitOutcomeAsync().ConfigureAwait(false);
        }
        catch (Exception e) when (FindObstacle(e) is { } obstacle)
        {
            await _turn.GetStuckAsync(obstacle, _logger).ConfigureAwait(false);
        }
        finally
        {
            SagaMetrics.RecordAttempt(Writer.Definition.Name, _context, _outcome, Writer.Records.Clock.GetElapsedTime(started));

            // The next message of the saga waits until the call ends, or until the consumer abandons it.
            await (_call ?? Task.CompletedTask).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            Delivery.Run.Limit.StopTimer();
        }
    }

    private static StepContext CreateContext(SagaTurn turn, StepCommit commit)
    {
        var saga = turn.Saga;
        return new StepContext
        {
            SagaId = turn.Id,
            IdempotencyKey = saga.IdempotencyKey,
            Step = saga.Step!,
            Attempt = saga.Failures + 1,
            UndoReason = saga.UndoReason,
            HasStepSucceeded = saga.CurrentUndo is { HasSucceeded: true },
            Headers = saga.Headers ?? StreamFields.NoHeaders,
            Commit = commit,
        };
    }

    private static bool IsProgrammingError(Exception failure) => failure is PartitionException || Misuse.IsCauseOf(failure);

    private Activity? StartSpan()
    {
        var saga = Writer.Definition.Name;
        var name = IsUndo ? $"{saga}: undo {_step.Name}" : $"{saga}: {_step.Name}";
        return CoordinationDiagnostics.ActivitySource.StartSafely(name)?.SetTag("redis.saga.id", _turn.Id);
    }

    private async Task<Next> CallAsync(object instance)
    {
        // Leave the caller's thread, so that a step that blocks can still time out.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        if (_hasEarlierAttempt)
        {
            await _inbox.FindAsync().ConfigureAwait(false);
        }

        if (_inbox.HasCommitted)
        {
            return _inbox.Decode();
        }

        try
        {
            return await CallStepAsync(instance).ConfigureAwait(false);
        }
        catch (Exception e) when (_inbox.HasCommitted && !IsProgrammingError(e))
        {
            _logger.LogWarning(e, "Step {Step} of saga {SagaId} failed after its commit in SQL, which counts.", _step.Name, _turn.Id);
            return _inbox.Decode();
        }
        catch (Exception e)
        {
            await _turn.Inboxes.ThrowIfOutageAsync(e, Delivery.Token).ConfigureAwait(false);
            throw;
        }
    }

    private async Task<Next> CallStepAsync(object instance)
    {
        var work = _inbox.Work;
        work.Enter();
        Next next;
        try
        {
            next = await _step.CallAsync(instance, _state, _context, Delivery.Token).ConfigureAwait(false);
        }
        finally
        {
            await work.EndAsync().ConfigureAwait(false);
        }

        // A retry would take the result from the inbox, so this attempt must not have another one.
        // The result is decoded again, because the step may have changed the state that CommitAsync has returned.
        work.CommitFailure?.Throw();
        return _inbox.HasCommitted ? _inbox.Decode() : next;
    }

    /// <summary>Returns false if a pause, a cancellation or a repair comes first. A new message then continues the saga.</summary>
    private async Task<bool> TryBeginAsync()
    {
        if (await _turn.HasNewRequestAsync().ConfigureAwait(false))
        {
            await _turn.CommitAsync(rules => rules.Requeue()).ConfigureAwait(false);
            return false;
        }

        if (!_turn.Rules.MustRecordStart)
        {
            return true;
        }

        // A slow commit must not use up the step's time. The commit has its own limit.
        Delivery.Run.Limit.StopTimer();
        _isRecordingStart = true;
        var hasBegun = await _turn.TryRecordStartAsync().ConfigureAwait(false);
        _isRecordingStart = false;
        Delivery.Run.Limit.ResumeTimer();
        return hasBegun;
    }

    private async Task<Next> WaitWithinLimitAsync(Task<Next> call)
    {
        // If the step blocks in a callback of its token, the token's other callbacks do not run. Those of the signal still do.
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(Delivery.Token);
        using var registration = Delivery.Run.Limit.Signal.OnCancel(() => _ = limit.CancelAsync());
        return await call.WaitAsync(limit.Token).ConfigureAwait(false);
    }

    private Task StartWorkAsync()
    {
        _work = CallAndCommitAsync();
        return _work;
    }

    private async Task CallAndCommitAsync()
    {
        // Middleware may have outlasted the time limit.
        Delivery.Token.ThrowIfCancellationRequested();
        _isCreating = true;
        var instance = _scope.GetRequiredService(_step.Class);
        _isCreating = false;

        if (!await TryBeginAsync().ConfigureAwait(false))
        {
            _outcome = "postponed";
            return;
        }

        _call = CallAsync(instance);
        var next = await WaitWithinLimitAsync(_call).ConfigureAwait(false);
        _hasReturned = true;
        if (next.DecideAsync is null)
        {
            // The step has succeeded, so a slow commit must not count as its timeout. The commit has its own.
            Delivery.Run.Limit.StopTimer();
        }

        // An earlier attempt may still commit in SQL. If it has done so, its result replaces this failure.
        if (next.FailureReason is not null && _hasEarlierAttempt)
        {
            await _inbox.CloseAsync().ConfigureAwait(false);
            next = _inbox.HasCommitted ? _inbox.Decode() : next;
        }

        await CommitResultAsync(next, Delivery.Token).ConfigureAwait(false);
    }

    private async Task CommitOutcomeAsync()
    {
        try
        {
            await _turn.RunPipelineAsync(IsUndo ? WorkKind.Undo : WorkKind.Step, _scope, StartWorkAsync).ConfigureAwait(false);
        }
        catch (Exception e) when (FindObstacle(e) is null)
        {
            var decision = Decide(e);
            var isAnswer = decision.Cause is PermanentFailureException && _call?.Exception?.InnerException is PermanentFailureException;
            var attempt = new FailedAttempt(decision, HasCalledStep, isAnswer)
            {
                HasStepAskedToWait = _work?.Exception?.InnerException is RetryLaterException,
            };
            if (!MustRedeliver(decision, e))
            {
                await EndFailedAttemptAsync(attempt).ConfigureAwait(false);
                return;
            }

            if (decision.Outcome is EntryOutcome.Deferred or EntryOutcome.Cancelled && !HasCalledStep)
            {
                // Middleware postpones the tenant or the group, or the instance stops. The next delivery must not count the step as begun.
                await _turn.CommitAsync(rules => rules.Requeue()).ConfigureAwait(false);
            }

            throw;
        }
    }

    /// <summary>Returns true if the step has not caused a failure, so that it does not count as an attempt.</summary>
    private bool MustRedeliver(DeliveryDecision decision, Exception failure)
    {
        var isOutcomeOfStep = decision is { BlamesEvent: true } or { Outcome: EntryOutcome.Deferred, Scope: RetryScope.Event };
        var isCommitting = _isRecordingStart || (_hasReturned && !_step.IsTransactional);
        var isFaultOfCommit = isCommitting && failure is TransactionTimeoutException;
        return !isOutcomeOfStep || isFaultOfCommit;
    }

    /// <summary>Commits the failure. The last attempt commits a result instead if SQL has one, for example after a timeout.</summary>
    private async Task EndFailedAttemptAsync(FailedAttempt attempt)
    {
        var isLast = _turn.Rules.IsLastAttempt(attempt);
        if (!isLast)
        {
            Report(attempt, isLast);
            await _turn.CommitAsync(rules => rules.Repeat(attempt)).ConfigureAwait(false);
            return;
        }

        await _inbox.CloseAsync().ConfigureAwait(false);
        if (_inbox.HasCommitted)
        {
            await CommitResultAsync(_inbox.Decode(), CancellationToken.None).ConfigureAwait(false);
            return;
        }

        Report(attempt, isLast);
        var heading = _turn.Rules.AttemptHeading;
        await _turn.CommitAsync((tx, saga) => StoreFailureAsync(tx, saga, heading, attempt.Error), CancellationToken.None)
            .ConfigureAwait(false);
    }

    private Task CommitResultAsync(Next next, CancellationToken cancellationToken)
        => _turn.CommitAsync((tx, saga) => StoreResultAsync(tx, saga, next), cancellationToken);

    private SagaObstacle? FindObstacle(Exception failure)
    {
        if (_isCreating || (IsProgrammingError(failure) && !HasCalledStep))
        {
            // The step has not run, so trying again is harmless. Another instance or a new release may succeed.
            return new SagaObstacle(failure, HasCalledStep: false, IsRetried: true);
        }

        if (IsProgrammingError(failure))
        {
            // Each retry would repeat the step's effects, and then meet the same error.
            return new SagaObstacle(failure, HasCalledStep, IsRetried: false);
        }

        if (failure is DuplicateValueException && _inbox.HasCommitted)
        {
            // The step has committed in SQL, so it can no longer fail.
            return new SagaObstacle(failure, HasCalledStep, IsRetried: true);
        }

        if (failure is InboxUnavailableException && _turn.Saga.Cancellation == CancellationStatus.Waiting)
        {
            // A retry inside the queue would not show what delays the cancellation.
            return new SagaObstacle(failure, HasCalledStep, IsRetried: true);
        }

        // A rolling update, a migration or a new permission can remove these causes.
        var isRefused = failure is InvalidDataException
            or DuplicateValueException { ExistedBefore: true }
            or TransactionRejectedException { Cause: FailureCause.Caller };
        var hasResult = _hasReturned || _inbox.HasCommitted;
        return hasResult && isRefused ? new SagaObstacle(failure, HasCalledStep, IsRetried: true) : null;
    }

    private DeliveryDecision Decide(Exception failure)
    {
        if (Delivery.Token.IsCancellationRequested)
        {
            // After the time limit, the step's own exception does not matter.
            failure = new OperationCanceledException(null, failure);
        }
        else if (failure is RetryLaterException later && !_turn.DelaysOthers(later))
        {
            // If the saga has no tenant, only it waits.
            failure = new RetryLaterException(later.Delay);
        }

        var attempts = new EntryAttempts { Failures = HasCalledStep ? _turn.Saga.Failures : _turn.Saga.Obstacles };
        return Delivery.Run.Decide(attempts, failure, _step.Options.RetriesOf(IsUndo));
    }

    private async Task StoreResultAsync(Transaction tx, SagaRecord saga, Next next)
    {
        var current = await _turn.GetStateAsync<T>(tx).ConfigureAwait(false);
        if (next.DecideAsync is not null)
        {
            next = await next.DecideAsync(current, tx).ConfigureAwait(false);
        }
        else if (next.State is not null)
        {
            await ThrowIfStateHasChangedAsync(tx, current).ConfigureAwait(false);
        }

        if (next.State is T state)
        {
            _turn.SetState(tx, state, isInput: !_inbox.HasCommitted);
        }

        foreach (var changeAsync in _context.Changes)
        {
            await changeAsync(tx).ConfigureAwait(false);
        }

        _outcome = next.FailureReason is null ? "done" : "failed";
        if (IsUndo)
        {
            _turn.Change(tx, saga, rules => rules.EndUndo());
        }
        else if (next.FailureReason is { } reason)
        {
            await StoreFailureAsync(tx, saga, "Failed", reason).ConfigureAwait(false);
        }
        else
        {
            var cancellation = await _turn.ReadCancellationAsync(tx).ConfigureAwait(false);
            _turn.Change(tx, saga, rules => rules.EndStep(_step, next, cancellation));
        }
    }

    /// <summary>Keeps the step's result from overwriting a change that other code has made.</summary>
    private async Task ThrowIfStateHasChangedAsync(Transaction tx, T current)
    {
        // A migration changes the key's version even if the value stays the same, so compare the values too.
        var stored = await tx.ReadStoredAsync(_turn.StateKey).ConfigureAwait(false);
        if (stored.Version == _stored.Version || Writer.State.Schema.Serialize(current).SequenceEqual(_stateBefore))
        {
            return;
        }

        if (StoredRecord.Parse(_turn.StateKey, _stored.Value)!.Version < Writer.State.Options.Version)
        {
            // A migration may have run the upcast again and stored a different value, such as a new random id.
            throw new RetryLaterException(TimeSpan.Zero);
        }

        throw new InvalidDataException("Other code has changed the state during the step. Use a signal instead.");
    }

    /// <summary>Fails the saga after the last attempt, unless the step's <c>onFailure</c> chooses another result.</summary>
    private async Task StoreFailureAsync(Transaction tx, SagaRecord saga, string heading, string error)
    {
        if (_step.OnFailure is not { } onFailure)
        {
            _turn.Change(tx, saga, rules => rules.Fail(heading, error));
            return;
        }

        var state = await _turn.GetStateAsync<T>(tx).ConfigureAwait(false);
        Next next;
        try
        {
            next = onFailure(state, error);
        }
        catch (Exception e)
        {
            throw Misuse.Create($"The onFailure of the step '{_step.Name}' has thrown: {e.Message}", e);
        }

        if (next.State is T changed)
        {
            _turn.SetState(tx, changed, isInput: true);
        }

        var cancellation = await _turn.ReadCancellationAsync(tx).ConfigureAwait(false);
        _turn.Change(tx, saga, rules => rules.Recover(heading, error, next, cancellation));
    }

    private void Report(FailedAttempt attempt, bool isLast)
    {
        var decision = attempt.Decision;
        _outcome = decision.BlamesEvent ? "error" : "postponed";
        if (!decision.BlamesEvent)
        {
            return;
        }

        var getsStuck = decision.Outcome == EntryOutcome.GivenUp && !isLast && _turn.Saga.Status != SagaStatus.Stuck;
        Activity.Current.Fail(decision.Cause!);

        // A saga gets stuck only once, but while a dependency is down, each attempt fails.
        var logger = getsStuck ? _logger : Delivery.Group.FailureLogger;
        logger.Log(
            getsStuck ? LogLevel.Error : LogLevel.Warning,
            decision.Cause,
            "Saga {Saga} {SagaId} failed to {Action} step {Step}, attempt {Attempt} of {MaxAttempts}.",
            Writer.Definition.Name, _turn.Id, IsUndo ? "undo" : "run", _step.Name, _context.Attempt,
            _step.Options.RetriesOf(IsUndo).MaxAttempts);
    }
}
