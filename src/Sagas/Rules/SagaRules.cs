using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>Decides what a saga does next. The methods change only the record in memory.</summary>
/// <remarks>
/// A new <see cref="SagaRecord.Tag"/> requests that the saga continues, and makes all earlier requests obsolete. A
/// parameter named <c>cancellation</c> is the reason of a cancellation whose message has not arrived yet, or null.
/// </remarks>
internal sealed class SagaRules(SagaDefinition definition, SagaRecord saga, DateTimeOffset now)
{
    private const int MaxStuckDelaySeconds = 300;

    private readonly PlanRules _plan = new(definition, saga);
    private readonly UndoRules _undo = new(definition, saga);

    /// <summary>Gets a value indicating whether a cancellation must be stored before its message arrives.</summary>
    /// <remarks>A wait first takes the signals that have arrived before the cancellation.</remarks>
    public bool HeedsQueuedCancellation
        => saga is { CancellationReason: null, IsUndoing: false, Step: not null } && CurrentStep is not WaitDefinition;

    /// <summary>Gets the text that precedes the error of the current attempt in the timeline.</summary>
    public string AttemptHeading
        => $"{(saga.IsUndoing ? "Undo attempt" : "Attempt")} {saga.Failures + 1} of {Retries.MaxAttempts} failed";

    /// <summary>Gets a value indicating whether the current step may be called only after a commit of <see cref="RecordStart"/>.</summary>
    /// <remarks>
    /// No undo can correct a wrong guess about whether a pivot without an undo has begun. During a rolling update, the start is
    /// recorded if the step is such a pivot here, or was one when the saga reached it.
    /// </remarks>
    public bool MustRecordStart
        => IsCertainlyNotBegun || (saga is { IsUndoing: false, AwaitsAnswer: false } && CurrentStep is { MustAnswer: true });

    private bool IsCertainlyNotBegun => saga is { RecordsStart: true, HasBegun: false } && CurrentStep is not null;

    private bool MustCancel => saga is { CancellationReason: not null, IsUndoing: false } && _undo.MayCancel;

    private StepDefinition? CurrentStep => definition.Find(saga.Step);

    private RetryPolicy Retries => CurrentStep!.Options.RetriesOf(saga.IsUndoing);

    /// <summary>Chooses the next work of the message that has the saga's tag.</summary>
    /// <param name="isCancelled">true if a cancellation is queued.</param>
    /// <param name="isPaused">true if the group or the tenant may be paused.</param>
    /// <param name="wasInterrupted">true if an earlier delivery of the message may have begun the current step.</param>
    public NextWork ChooseWork(bool isCancelled, bool isPaused, bool wasInterrupted)
    {
        if (isCancelled && HeedsQueuedCancellation)
        {
            return NextWork.StoreCancellation;
        }

        var mayHaveBegun = wasInterrupted && !IsCertainlyNotBegun;
        var mayHaveDoneFinalWork = mayHaveBegun && CurrentStep is null or { MustAnswer: true };
        if (saga.Step is not null && MustCancel && !mayHaveDoneFinalWork)
        {
            return NextWork.AcceptCancellation;
        }

        if (isPaused || saga.IsRepairQueuedBehind(saga.Tag))
        {
            return NextWork.Requeue;
        }

        return saga.Step is null ? NextWork.BeginOrEnd : NextWork.RunStep;
    }

    /// <summary>Makes a change, and notes in the timeline if a cancellation now waits or is too late.</summary>
    /// <param name="change">The change.</param>
    /// <param name="tag">The tag of the message that causes the change; null if there is none.</param>
    /// <param name="wasInterrupted">true if an earlier delivery of that message may have begun the current step.</param>
    public void Apply(Action<SagaRules> change, string? tag, bool wasInterrupted)
    {
        var before = saga.Cancellation;
        _undo.AdoptNewPivot();
        if (!saga.IsRepairQueuedBehind(tag))
        {
            saga.RepairBarrier = null;
        }

        if (wasInterrupted)
        {
            NoteInterruption();
        }

        change(this);
        if (saga.Cancellation == before)
        {
            return;
        }

        if (saga.Cancellation == CancellationStatus.TooLate)
        {
            Note("A cancellation came too late", saga.CancellationReason);
        }
        else if (saga.Cancellation == CancellationStatus.Waiting)
        {
            var awaited = _undo.HasPassedPivot ? "the end of the round" : "the outcome of the step";
            Note($"A cancellation waits for {awaited}", saga.CancellationReason);
        }
    }

    public void Start(string seed)
    {
        saga.Seed = seed;
        saga.Visit = SagaRecord.FirstVisitOf(seed);
        Note("Started.");
        Enter(saga.IsUndoing ? null : _plan.BeginRound());
    }

    /// <summary>Moves to the first step if the saga was started by a service that declares no steps. Otherwise, ends the saga.</summary>
    public void BeginOrEnd()
    {
        if (saga.Plan.Count == 0 && !saga.IsUndoing && _plan.BeginRound() is { } first)
        {
            Enter(first);
            return;
        }

        End();
    }

    /// <summary>Notes that the step is called now. If a cancellation or a repair is queued, lets that come first instead.</summary>
    /// <param name="isCancelled">true if a cancellation is queued.</param>
    /// <param name="tag">The tag of the message whose delivery calls the step.</param>
    public void RecordStart(bool isCancelled, string tag)
    {
        if ((isCancelled && HeedsQueuedCancellation) || saga.IsRepairQueuedBehind(tag))
        {
            Requeue();
            return;
        }

        AssumeBegun();
    }

    public void BeginWait(string signal, DateTimeOffset? deadline)
    {
        _undo.ForgetEffect();
        saga.Status = SagaStatus.Waiting;
        saga.AwaitedSignal = signal;
        saga.Error = null;
        saga.Deadline = deadline;
        saga.DueAt = deadline;
        saga.Tag = deadline is null ? null : SagaRecord.NewTag();
    }

    public void EndWait(bool hasTimedOut, Next next, string? cancellation)
    {
        if (next.FailureReason is { } reason)
        {
            Fail("Failed", reason);
            return;
        }

        _undo.ForgetEffect();
        Note(hasTimedOut ? "Timed out." : "Done.");
        if (!hasTimedOut)
        {
            _undo.Pass();
        }

        Proceed(next, cancellation, isReversible: false);
    }

    /// <summary>Applies the result of a step that has succeeded.</summary>
    public void EndStep(StepDefinition step, Next next, string? cancellation)
    {
        Note("Done.");
        _undo.Remember(hasSucceeded: true);
        _undo.Pass();
        Proceed(next, cancellation, isReversible: step.HasUndo);
    }

    public void EndUndo(string note = "Undone.")
    {
        Note(note);
        saga.Undos.RemoveAt(saga.Undos.Count - 1);
        Enter(saga.Undos.LastOrDefault()?.Step);
    }

    /// <summary>Undoes the saga after a step or a wait has failed. After a pivot, waits for an operator instead.</summary>
    public void Fail(string heading, string error)
    {
        AssumeBegun();
        if (!_undo.HasPassedPivot)
        {
            BeginUndo(heading, error);
            return;
        }

        // An operator's retry begins the step or the wait anew.
        ForgetAttempts();
        saga.FinalFailures++;
        NoteStuck(heading, error, isRetried: false);
        WaitForOperator();
    }

    /// <summary>Applies the result of a step's <c>onFailure</c>.</summary>
    public void Recover(string heading, string error, Next next, string? cancellation)
    {
        AssumeBegun();
        Note(heading, error);
        if (next.FailureReason is { } reason)
        {
            Fail("Failed", reason);
            return;
        }

        Proceed(next, cancellation, isReversible: true);
    }

    /// <summary>Returns true if the step has failed for good. Otherwise, <see cref="Repeat"/> follows the attempt.</summary>
    public bool IsLastAttempt(FailedAttempt attempt)
    {
        if (saga.IsUndoing || !attempt.HasCalledStep || attempt.Decision.Outcome != EntryOutcome.GivenUp)
        {
            return false;
        }

        var step = (CallDefinition)CurrentStep!;
        if (step.MustAnswer || saga.AwaitsAnswer)
        {
            return attempt.IsAnswer;
        }

        return attempt.IsPermanent || step.OnFailure is not null || !_undo.HasPassedPivot;
    }

    /// <summary>Requests another attempt. When the regular attempts are used up, the saga is stuck, and retries slowly.</summary>
    public void Repeat(FailedAttempt attempt)
    {
        var outcome = attempt.Decision.Outcome;
        var delay = RetryPolicy.DelayWithJitter(attempt.Decision);
        if (attempt.HasCalledStep)
        {
            AssumeBegun();
        }

        if (outcome == EntryOutcome.Deferred && attempt.HasStepAskedToWait)
        {
            // Only consecutive failures use up the attempts.
            ForgetFailures();
            RunAfter(delay);
        }
        else if (outcome == EntryOutcome.Deferred)
        {
            Postpone(delay);
        }
        else if (!attempt.HasCalledStep && (outcome == EntryOutcome.GivenUp || saga.Status == SagaStatus.Stuck))
        {
            GetStuck(new SagaObstacle(attempt.Decision.Cause!, HasCalledStep: false, IsRetried: true));
        }
        else if (!attempt.HasCalledStep)
        {
            // Middleware has a count of its own, so that the step still has all its attempts after a rollback.
            Note("Middleware has failed", attempt.Error);
            saga.Error = SagaRecord.Shorten(attempt.Error);
            saga.Obstacles++;
            RunAfter(delay);
        }
        else if (outcome == EntryOutcome.Failed)
        {
            Note(AttemptHeading, attempt.Error);
            saga.Error = SagaRecord.Shorten(attempt.Error);
            saga.MaxAttempts = Retries.MaxAttempts;
            saga.Failures++;
            saga.Obstacles = 0;
            RunAfter(delay);
        }
        else
        {
            NoteStuck(AttemptHeading, attempt.Error, isRetried: true);
            saga.MaxAttempts = Retries.MaxAttempts;
            ContinueAfter(RetryPolicy.WithJitter(Retries.MaxRetryDelay));
        }
    }

    /// <summary>Delays a step, an undo or <c>OnEnd</c>. It keeps its failed attempts, and a stuck saga stays stuck.</summary>
    public void Postpone(TimeSpan delay)
    {
        saga.Obstacles = 0;
        if (saga.Status == SagaStatus.Stuck)
        {
            ContinueAfter(delay);
            return;
        }

        RunAfter(delay);
    }

    public void GetStuck(SagaObstacle obstacle)
    {
        if (obstacle.HasCalledStep)
        {
            AssumeBegun();
        }

        NoteStuck("Cannot continue", obstacle.Cause.Message, obstacle.IsRetried);
        if (!obstacle.IsRetried)
        {
            WaitForOperator();
            return;
        }

        // The first retries come soon, because another instance can often continue during a rolling update.
        var seconds = Math.Min(Math.Pow(2, saga.Obstacles), MaxStuckDelaySeconds);
        saga.Obstacles++;
        ContinueAfter(RetryPolicy.WithJitter(TimeSpan.FromSeconds(seconds)));
    }

    /// <summary>Stops the saga. It keeps its tag, so a requeued dead letter continues it.</summary>
    public void NoteDeadLetter(string reason)
    {
        if (saga.Status is null || saga.HasEnded)
        {
            return;
        }

        NoteInterruption();
        NoteStuck("The step became a dead letter", reason, isRetried: false);
        saga.DueAt = null;
    }

    /// <summary>Notes a signal that the saga now keeps, and wakes the saga if it waits for that signal.</summary>
    public void Receive(KeptSignal signal)
    {
        var isAwaited = saga.Status == SagaStatus.Waiting && saga.AwaitedSignal == signal.Payload.Type;
        if (isAwaited && signal.ArrivedAt > saga.Deadline)
        {
            // The timer of the deadline is due, and follows.
            Note($"Received the signal '{signal.Payload.Type}' after the deadline.");
            return;
        }

        Note($"Received the signal '{signal.Payload.Type}'.");
        if (saga.Status is null)
        {
            ContinueAfter(definition.RetentionPeriod);
        }
        else if (isAwaited)
        {
            RunAfter(TimeSpan.Zero);
        }
    }

    /// <summary>Stores a cancellation, and undoes the saga if that is possible now.</summary>
    public void Cancel(string reason)
    {
        saga.CancellationReason ??= SagaRecord.Shorten(reason);
        if (saga.Cancellation != CancellationStatus.Waiting)
        {
            return;
        }

        if (saga.Status is null)
        {
            Note("Cancelled before the start", reason);
            saga.UndoReason = saga.CancellationReason;
            ContinueAfter(definition.RetentionPeriod);
        }
        else if (saga.HasBegun && (_undo.MayCancel || CurrentStep is null))
        {
            // An instance that has the step must first look for its commit in SQL.
            RunAfter(TimeSpan.Zero);
        }
        else if (_undo.MayCancel)
        {
            AcceptCancellation();
        }
    }

    public void AcceptCancellation()
    {
        if (saga.HasBegun)
        {
            // Another release may have begun the step, and have declared its undo differently.
            AssumeBegun();
        }

        BeginUndo("Cancelled", saga.CancellationReason!);
    }

    /// <summary>Notes that the current step has committed a new state in SQL, but that the saga cannot continue with it.</summary>
    public void AssumeSuccess(Next next)
    {
        _undo.Remember(hasSucceeded: true);
        _undo.Pass();
        if (next.IsNewRound)
        {
            _undo.FinishRound();
        }
    }

    /// <summary>Leaves the current step to a new message, which follows all that are queued.</summary>
    public void Requeue()
    {
        ContinueAfter(TimeSpan.Zero);
        if (saga.RepairBarrier is not null)
        {
            // If the repair's own message is lost, this one still lifts the barrier.
            saga.RepairBarrier = saga.Tag;
        }
    }

    /// <summary>Undoes all work that is not final. A step with an unknown outcome counts as failed.</summary>
    public void Abort()
    {
        if (saga.Step is not null)
        {
            var unfinished = saga.Plan.Skip(saga.Plan.IndexOf(saga.Step)).Select(step => $"'{step}'");
            Note($"The abort leaves {string.Join(", ", unfinished)} unfinished.");
        }

        BeginUndo("Aborted", SagaNotes.Aborted);
    }

    public void Retry()
    {
        // A retry must not shorten a delay, or a subscription would bill too early.
        var isOverdue = saga.DueAt <= now;
        if (saga.Status == SagaStatus.Waiting && !isOverdue)
        {
            return;
        }

        if (saga.Status == SagaStatus.Stuck)
        {
            saga.Failures = 0;
            saga.Obstacles = 0;
        }

        Note("An operator has requested a retry.");
        RunAfter(TimeSpan.Zero);
    }

    public void Skip()
    {
        if (saga.Step is null && !saga.IsUndoing && !saga.HasDoneAllSteps)
        {
            return;
        }

        saga.Skipped++;
        if (saga.Step is null)
        {
            Note("An operator has skipped OnEnd, so its changes are not made.");
            End();
        }
        else if (saga.IsUndoing)
        {
            EndUndo("An operator has skipped the undo.");
        }
        else
        {
            Note("An operator has skipped the step.");
            _undo.Pass();
            Enter(_plan.FindFollowingStep());
        }
    }

    private void Note(string text) => saga.Note(now, text);

    private void Note(string heading, string? quote) => Note(SagaNotes.Quoting(heading, quote));

    /// <summary>Notes an attempt of the current step that may have had an effect.</summary>
    private void AssumeBegun()
    {
        saga.Calls++;
        _undo.Remember(hasSucceeded: false);
    }

    /// <summary>Notes a delivery that has ended at an unknown point, so that it may have called the current step.</summary>
    private void NoteInterruption()
    {
        if (!IsCertainlyNotBegun)
        {
            AssumeBegun();
        }
    }

    private void NoteStuck(string heading, string error, bool isRetried)
    {
        // The slow retries must not push the history out of the timeline.
        if (saga.Status != SagaStatus.Stuck || !isRetried)
        {
            Note(heading, error);
            Note(isRetried ? "Stuck. The saga keeps trying at a slow rate." : "Stuck. An operator must retry, skip or abort.");
        }

        saga.Status = SagaStatus.Stuck;
        saga.Error = SagaRecord.Shorten(error);
    }

    private void WaitForOperator()
    {
        saga.Tag = null;
        saga.DueAt = null;
    }

    private void Proceed(Next next, string? cancellation, bool isReversible)
    {
        // A wait has no side effects, so it may still take the signals that have arrived before the cancellation.
        // But a cancellation that has waited for the last call of a round comes before the new round.
        var following = _plan.ChooseStep(next);
        var endsRoundWithCall = next.IsNewRound && CurrentStep is CallDefinition;
        if (cancellation is not null && (endsRoundWithCall || definition.Find(following) is not WaitDefinition))
        {
            saga.CancellationReason ??= SagaRecord.Shorten(cancellation);
        }

        if (next.IsNewRound)
        {
            Note("Began a new round. All earlier work is final.");
            _undo.FinishRound();
        }

        // If the last step cannot be taken back, undoing the others would leave half of the work.
        var isLast = following is null && next.Delay <= TimeSpan.Zero;
        Enter(following, next.Delay, mayCancel: isReversible || !isLast);
    }

    private void BeginUndo(string heading, string reason)
    {
        Note(heading, reason);
        saga.UndoReason = SagaRecord.Shorten(reason);
        Enter(saga.Undos.LastOrDefault()?.Step);
    }

    /// <summary>Moves to a step, or to the end if the step is null. A waiting cancellation can take effect there.</summary>
    private void Enter(string? step, TimeSpan delay = default, bool mayCancel = true)
    {
        MoveTo(step);
        if (mayCancel && MustCancel)
        {
            AcceptCancellation();
            return;
        }

        // The hook gets a commit of its own, so that its exception cannot discard the result of the last step.
        var endsNow = step is null && delay <= TimeSpan.Zero && definition is { OnEnd: null, Steps.Count: > 0 };
        if (endsNow)
        {
            End();
            return;
        }

        RunAfter(delay);
        if (delay > TimeSpan.Zero)
        {
            saga.Status = SagaStatus.Waiting;
        }
    }

    private void End()
    {
        MoveTo(step: null);
        if (saga.HasMoreSignalsThanBatch)
        {
            // The end would delete signals that must become dead letters. Each commit until then removes one batch.
            RunAfter(TimeSpan.Zero);
            return;
        }

        saga.Status = saga switch
        {
            { IsUndoing: false } => SagaStatus.Completed,
            { FinalVisit: null } => SagaStatus.Undone,
            _ => SagaStatus.Stopped,
        };
        saga.Plan.Clear();
        saga.Undos.Clear();
        saga.Done.Clear();
        saga.FinalSteps.Clear();
        var unconsumed = saga.SignalCount;
        Note(unconsumed == 0 ? $"{saga.Status}." : $"{saga.Status}. Discarded {Finding.Count(unconsumed, "unconsumed signal")}.");
        ContinueAfter(definition.RetentionPeriod);
    }

    private void MoveTo(string? step)
    {
        saga.Step = step;
        saga.Visit++;
        saga.FinalFailures = 0;
        saga.Calls = 0;
        saga.IsAtPivot = definition.Find(step) is { Options.IsPivot: true };
        saga.RecordsStart = !saga.IsUndoing && definition.Find(step) is { MustAnswer: true };
        ForgetAttempts();
    }

    private void ForgetAttempts()
    {
        saga.HasBegun = false;
        saga.AwaitsAnswer = false;
        saga.AwaitedSignal = null;
        saga.Deadline = null;
        ForgetFailures();
    }

    private void ForgetFailures()
    {
        saga.Failures = 0;
        saga.MaxAttempts = 0;
        saga.Obstacles = 0;
        saga.Error = null;
    }

    private void RunAfter(TimeSpan delay)
    {
        saga.Status = saga.IsUndoing ? SagaStatus.Undoing : SagaStatus.Running;
        ContinueAfter(delay);
    }

    private void ContinueAfter(TimeSpan delay)
    {
        saga.Tag = SagaRecord.NewTag();
        saga.DueAt = delay > TimeSpan.Zero ? now + delay : null;
    }
}
