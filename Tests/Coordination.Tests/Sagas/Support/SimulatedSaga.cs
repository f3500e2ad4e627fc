using System.Collections.Immutable;
using System.Text;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination.Tests.Support.Sagas;

/// <summary>Something that can happen next to a <see cref="SimulatedSaga"/>.</summary>
/// <param name="Name">The name, for the report of a violation.</param>
/// <param name="Make">The function that changes a copy of the saga.</param>
/// <param name="IsIncident">false if this also happens to a saga that runs once without any problem.</param>
internal sealed record Move(string Name, Action<SimulatedSaga> Make, bool IsIncident = true);

/// <summary>Selects what can happen to a <see cref="SimulatedSaga"/> in addition to the common incidents.</summary>
/// <param name="HasGoTo">true if a result can go to any step.</param>
/// <param name="CommitsInSql">true if a call can commit its result in SQL, and then fail to store it in Redis.</param>
/// <param name="ReleaseChanges">The number of times that the other release can take over the saga.</param>
internal sealed record SimulationOptions(bool HasGoTo = false, bool CommitsInSql = false, int ReleaseChanges = 0);

/// <summary>Runs <see cref="SagaRules"/> without Redis, and checks each call and commit against a <see cref="RoundLedger"/>.</summary>
/// <remarks>This class replaces the queue, the timer, the inbox and the commits. All decisions come from the rules.</remarks>
internal sealed partial class SimulatedSaga
{
    private const string Reason = "No longer needed.";

    private static readonly DateTimeOffset s_now = DateTimeOffset.UnixEpoch;
    private static readonly DateTimeOffset s_deadline = s_now.AddDays(1);
    private static readonly KeptSignal s_signal = new(new SagaPayload("signal", Shape: "", Version: 1, Value: default), s_now);
    private static readonly Next s_continue = new();
    private static readonly IOException s_error = new("No reply.");
    private static readonly PermanentFailureException s_refusal = new("Refused.");

    private readonly SagaDefinition[] _releases;
    private readonly SimulationOptions _options;
    private SagaRecord _saga = new();
    private RoundLedger _ledger = new();
    private int _releaseChanges;

    // The message that is being delivered stays at the front.
    private ImmutableArray<SagaMessage> _queue = [];
    private SagaMessage? _justAcknowledged;
    private Phase _phase;
    private bool _isRepeated;
    private int? _interruptedVisit;
    private string? _timerTag;
    private int _sentMessages;
    private int _keptSignals;
    private bool _isPaused;
    private bool _hasPassedDeadline;

    // true if the retries of the stuck saga cannot succeed in this release.
    private bool _isBlocked;

    // The result that the current step has committed in SQL.
    private Next? _inbox;

    /// <summary>Initializes a saga that a service without steps has started. At first, it runs the first of the releases.</summary>
    public SimulatedSaga(SagaDefinition[] releases, SimulationOptions options)
    {
        _releases = releases;
        _options = options;
        new SagaRules(new SagaDefinition(typeof(Trip)), _saga, s_now).Start(seed: "0000001");
        Send(SagaCommand.Continue, _saga.Tag);
    }

    /// <summary>Specifies what the delivery of the first message does next.</summary>
    private enum Phase
    {
        NotDelivering,
        Obeying,
        Advancing,
        RecordingStart,
        Calling,
    }

    public bool HasEnded => _saga.HasEnded;

    public bool IsStuck => _saga.Status == SagaStatus.Stuck && _queue.IsEmpty;

    private SagaDefinition Release => _releases[_releaseChanges % _releases.Length];

    private SagaRules Rules => new(Release, _saga, s_now);

    private StepDefinition? Step => Release.Find(_saga.Step);

    private bool WasInterrupted => _interruptedVisit == _saga.Visit;

    private bool HasUnrecordedPivot => Array.Exists(_releases, _ledger.HasUnrecordedPivot);

    private string? QueuedCancellation => _queue.FirstOrDefault(message => message.Command == SagaCommand.Cancel)?.Reason;

    /// <summary>Returns a copy with the move applied.</summary>
    public SimulatedSaga After(Move move)
    {
        var copy = (SimulatedSaga)MemberwiseClone();
        copy._saga = _saga.Copy();
        copy._ledger = _ledger.Copy();
        copy._justAcknowledged = null;
        move.Make(copy);
        return copy;
    }

    /// <summary>Returns a text that is equal for two sagas if they behave in the same way from now on.</summary>
    /// <remarks>The rules only compare tags, visits and calls, so the text has the results of those comparisons.</remarks>
    public string Describe()
    {
        var text = new StringBuilder(128).Append(_saga.Step).Append((int)_saga.Status!).Append((int)_phase);
        text.Append(_releaseChanges).Append(_keptSignals).Append(_inbox?.Step);
        text.AddFlags(_inbox is null, _inbox is { IsNewRound: true }, _inbox?.Delay > TimeSpan.Zero, _justAcknowledged is null);
        text.AddFlags(_timerTag is null, _saga.DueAt == s_deadline, WasInterrupted, _isRepeated, _isPaused, _isBlocked);
        text.AddFlags(_saga.HasBegun, _saga.AwaitsAnswer, _saga.IsAtPivot, _saga.RecordsStart, _saga.IsUndoing, _saga.Pivot is null);
        text.AddFlags(_saga.FinalVisit is null, _saga.CancellationReason is null, _saga.RepairBarrier is null);
        text.AddFlags(_saga.AwaitedSignal is null, _hasPassedDeadline && _saga.Deadline is not null);
        text.AppendJoin("", _saga.Plan).Append('/').AppendJoin("", _saga.FinalSteps).Append('/');
        foreach (var undo in _saga.Undos)
        {
            text.Append(undo.Step).Append(_ledger.RankOf(undo.Visit)).AddFlags(undo.HasSucceeded);
        }

        foreach (var done in _saga.Done)
        {
            text.Append(done.Step).Append(_ledger.RankOf(done.Visit));
        }

        foreach (var message in _justAcknowledged is null ? _queue : _queue.Add(_justAcknowledged))
        {
            var seen = message.Seen;
            var isAtVisit = seen.Visit == _saga.Visit;
            text.Append(' ').Append((int)message.Command).Append(_ledger.RankOf(seen.Visit));
            text.AddFlags(message.Tag == _saga.Tag, message.Tag == _saga.RepairBarrier, seen.Visit > _saga.FinalVisit);
            text.AddFlags(isAtVisit, isAtVisit && seen.Calls == _saga.Calls);
        }

        _ledger.Describe(text.Append('/'), _saga);
        return text.ToString();
    }

    private static bool IsRefused(Action rule)
    {
        try
        {
            rule();
            return false;
        }
        catch (InvalidOperationException)
        {
            return true;
        }
    }

    private static FailedAttempt CreateFailure(EntryOutcome outcome, Exception cause, bool hasCalledStep)
    {
        var decision = new DeliveryDecision(outcome, Delay: TimeSpan.FromSeconds(1), Cause: cause);
        return new FailedAttempt(decision, hasCalledStep, IsAnswer: hasCalledStep && cause == s_refusal);
    }

    private SagaMessage Send(SagaCommand command, string? tag = null)
    {
        _sentMessages++;
        var message = new SagaMessage("1", command, tag ?? $"{_sentMessages}")
        {
            Seen = command is SagaCommand.Retry or SagaCommand.Skip or SagaCommand.Abort
                ? new SeenPosition(_saga.Visit, _saga.Calls)
                : default,
            Reason = Reason,
        };
        _queue = _queue.Add(message);
        return message;
    }

    private void Cancel()
    {
        _ledger.IsCancelled = true;
        Send(SagaCommand.Cancel);
    }

    private void Repair(SagaCommand command) => _saga.TrySetBarrier(Send(command));

    private void FireTimer()
    {
        _hasPassedDeadline |= _saga.DueAt == s_deadline;
        Send(SagaCommand.Continue, _timerTag);
        _timerTag = null;
    }

    private void ChangeRelease()
    {
        _releaseChanges++;
        _isBlocked = false;
    }

    private bool IsCurrent(SagaMessage repair) => new UndoRules(Release, _saga).IsCurrent(repair);

    /// <summary>Before a skip or an abort, stores the result from SQL. If that fails, stores only the step's success.</summary>
    private void StoreInboxBeforeRepair(bool isRefusedByMiddleware)
    {
        _phase = Phase.Obeying;
        var visit = _saga.Visit;
        var next = _inbox!;
        if (!isRefusedByMiddleware && CanRunStep())
        {
            Succeed(next);
        }

        if (_saga.Visit != visit)
        {
            return;
        }

        Commit(rules => rules.AssumeSuccess(next), NoteSuccess);

        void NoteSuccess()
        {
            _ledger.Pass(Release, _saga);
            if (next.IsNewRound)
            {
                _ledger.FinishRound();
            }
        }
    }

    private void Obey()
    {
        var message = _queue[0];
        var hasStoredInbox = _phase == Phase.Obeying;
        var isCurrent = IsCurrent(message);
        _phase = Phase.Obeying;
        switch (message.Command)
        {
            case not SagaCommand.Abort when message.Tag == _saga.Tag:
                break;
            case SagaCommand.Signal when !_saga.IsUndoing && !_isRepeated:
                _keptSignals++;
                Commit(rules => rules.Receive(s_signal));
                break;
            case SagaCommand.Cancel:
                Commit(rules => rules.Cancel(Reason));
                break;
            case SagaCommand.Retry when isCurrent:
                Commit(rules => rules.Retry(), mayContinue: false);
                break;
            case SagaCommand.Skip when isCurrent:
                Commit(rules => rules.Skip(), NoteSkip, hasStoredInbox: hasStoredInbox);
                break;
            case SagaCommand.Abort when isCurrent:
                _ledger.IsAborted = true;
                Commit(rules => rules.Abort(), hasStoredInbox: hasStoredInbox);
                break;
        }

        _interruptedVisit = _isRepeated ? _saga.Visit : null;
        AdvanceOrAcknowledge();
    }

    private void NoteSkip()
    {
        if (_saga.Step is null)
        {
            return;
        }

        if (_saga.IsUndoing)
        {
            _ledger.Undo(_saga);
            return;
        }

        _ledger.Pass(Release, _saga);
        _ledger.Follow(Release, s_continue);
    }

    private bool LacksStep() => Step is null || (_saga.IsUndoing && !Step.HasUndo);

    private bool CanRunStep() => !LacksStep() && !IsRefused(() => new UndoRules(Release, _saga).ThrowIfLoopIsUnclear(Step!));

    private void RefuseStep()
    {
        Assert.True(!LacksStep() || _releases.Length > 1, "The saga needs a step or an undo that was never declared.");
        Commit(rules => rules.GetStuck(new SagaObstacle(s_error, HasCalledStep: false, IsRetried: true)), CheckReason);
        _isBlocked = true;

        void CheckReason()
        {
            if (!LacksStep())
            {
                _ledger.CheckRefusal(Release, _saga);
            }
        }
    }

    private void PassMiddleware()
    {
        Assert.False(_isPaused && _inbox is null, "A step begins during a pause.");
        if (Rules.MustRecordStart)
        {
            _phase = Phase.RecordingStart;
            return;
        }

        Call();
    }

    private void RecordStart()
    {
        var tag = _queue[0].Tag;
        var isCancelled = QueuedCancellation is not null;
        Commit(rules => rules.RecordStart(isCancelled, tag), mayContinue: false);
        if (_saga.Tag == tag)
        {
            Call();
        }
    }

    private void Call()
    {
        _phase = Phase.Calling;
        if (_inbox is not null)
        {
            // The attempt only reads the earlier result.
            return;
        }

        var hasQueuedRepair = _queue.Skip(1).Any(message => message.Command is SagaCommand.Skip or SagaCommand.Abort);
        Assert.False(hasQueuedRepair, "A step begins although a skip or an abort is queued.");
        _ledger.Call(Release, _saga, WasInterrupted);
    }

    private void Succeed(Next next)
    {
        var step = Step!;
        var cancellation = QueuedCancellation;
        if (step is WaitDefinition)
        {
            var hasTakenSignal = TryFollow(next, hasSucceeded: true, rules => rules.EndWait(hasTimedOut: false, next, cancellation));
            _keptSignals -= hasTakenSignal ? 1 : 0;
            return;
        }

        if (_inbox is null && _ledger.MustRefuse(Release, next, hasStepSucceeded: true))
        {
            _ledger.Apply(step);
        }

        TryFollow(next, hasSucceeded: true, rules => rules.EndStep(step, next, cancellation));
    }

    /// <summary>Commits a result. If the rules refuse it, makes the saga stuck, and returns false.</summary>
    private bool TryFollow(Next next, bool hasSucceeded, Action<SagaRules> change)
    {
        var isCall = Step is CallDefinition;
        var isRefused = next.Step is not null && IsRefused(() => change(new SagaRules(Release, _saga.Copy(), s_now)));
        Assert.True(isRefused == _ledger.MustRefuse(Release, next, hasSucceeded), "A GoTo is wrongly refused or wrongly followed.");
        if (isRefused)
        {
            Commit(rules => rules.GetStuck(new SagaObstacle(s_error, HasCalledStep: isCall, IsRetried: !isCall)));
            return false;
        }

        var mayRepeatCall = isCall && (next.IsNewRound || next.Step is not null);
        Commit(change, NoteResult, mayContinue: !mayRepeatCall, hasStoredInbox: hasSucceeded);
        return true;

        void NoteResult()
        {
            if (hasSucceeded)
            {
                _ledger.Pass(Release, _saga);
            }

            _ledger.Follow(Release, next);
        }
    }

    private void BeginWait()
    {
        _hasPassedDeadline = false;
        Commit(rules => rules.BeginWait(s_signal.Payload.Type, s_deadline));
    }

    private void TimeOut(Next next)
    {
        var cancellation = QueuedCancellation;
        if (next.FailureReason is null)
        {
            TryFollow(next, hasSucceeded: false, rules => rules.EndWait(hasTimedOut: true, next, cancellation));
            return;
        }

        Commit(rules => rules.EndWait(hasTimedOut: true, next, cancellation), _ledger.Fail);
    }

    /// <param name="attempt">The failure.</param>
    /// <param name="hasEffect">true if the call has done its work in another system.</param>
    /// <param name="recovery">The result of <c>onFailure</c>; null if the step has none.</param>
    private void Throw(FailedAttempt attempt, bool hasEffect = false, Next? recovery = null)
    {
        if (hasEffect)
        {
            _ledger.Apply(Step!);
        }

        if (!Rules.IsLastAttempt(attempt))
        {
            Commit(rules => rules.Repeat(attempt));
            return;
        }

        Assert.True(attempt is { HasCalledStep: true, Decision.Outcome: EntryOutcome.GivenUp }, "A step fails before its last attempt.");
        Assert.True(attempt.IsAnswer || !RoundLedger.MustAnswer(Step), "A pivot without an undo fails, although it has not answered.");
        if (recovery is null)
        {
            Commit(rules => rules.Fail("Failed", attempt.Error), _ledger.Fail);
            return;
        }

        var cancellation = QueuedCancellation;
        TryFollow(recovery, hasSucceeded: false, rules => rules.Recover("Failed", attempt.Error, recovery, cancellation));
    }

    private void Crash()
    {
        _ledger.Apply(Step!);
        Interrupt();
    }

    private void Interrupt()
    {
        _phase = Phase.NotDelivering;
        _isRepeated = true;
        _interruptedVisit = null;
    }

    private void LoseAcknowledgement(SagaMessage message)
    {
        _queue = _queue.Insert(0, message);
        Interrupt();
    }

    /// <summary>Changes the record, and lets this delivery, a new message or a timer continue, as <see cref="SagaStore"/> does.</summary>
    /// <param name="change">The change of the record.</param>
    /// <param name="note">The change of the ledger; null for none.</param>
    /// <param name="mayContinue">false if the saga needs a new message.</param>
    /// <param name="hasStoredInbox">true if this commit or an earlier one has stored what the step has committed in SQL.</param>
    private void Commit(Action<SagaRules> change, Action? note = null, bool mayContinue = true, bool hasStoredInbox = false)
    {
        var ownTag = _queue[0].Tag;
        var earlierTag = _saga.Tag;
        var earlierVisit = _saga.Visit;
        _ledger.BeginCommit(Release, _saga, WasInterrupted);
        note?.Invoke();
        Rules.Apply(change, ownTag, WasInterrupted);
        _saga.Timeline.Clear();
        _ledger.EndCommit(Release, _saga);
        if (_saga.Visit != earlierVisit)
        {
            Assert.True(_inbox is null || hasStoredInbox, "The saga leaves a step, and ignores its commit in SQL.");
            _inbox = null;
        }

        if (_saga.Tag != earlierTag)
        {
            RequestDelivery(mayContinue && !_isPaused && !_saga.IsRepairQueuedBehind(ownTag));
        }

        if (_phase != Phase.Obeying)
        {
            AdvanceOrAcknowledge();
        }
    }

    private void RequestDelivery(bool mayContinue)
    {
        _isBlocked = false;
        _timerTag = _saga.DueAt is null ? null : _saga.Tag;
        if (_saga.Tag is null || _timerTag is not null)
        {
            return;
        }

        if (mayContinue)
        {
            _saga.Tag = _queue[0].Tag;
            return;
        }

        Send(SagaCommand.Continue, _saga.Tag);
    }

    private void AdvanceOrAcknowledge()
    {
        var message = _queue[0];
        if (message.Tag == _saga.Tag)
        {
            _phase = Phase.Advancing;
            return;
        }

        // A tag or a signal's id makes a second delivery of the other messages do nothing.
        _justAcknowledged = message.Command is SagaCommand.Continue or SagaCommand.Signal ? null : message;
        _queue = _queue.RemoveAt(0);
        _phase = Phase.NotDelivering;
        _isRepeated = false;
        _interruptedVisit = null;
    }
}
