using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination.Tests.Support.Sagas;

// This part lists what can happen next.
internal sealed partial class SimulatedSaga
{
    private const int MaxRepairs = 8;

    private static readonly Move s_interruption = new("the delivery is interrupted", run => run.Interrupt());

    private static readonly Move[] s_outcomesOfMiddleware =
    [
        new("middleware calls", run => run.PassMiddleware(), IsIncident: false),
        FailInMiddleware("middleware fails", EntryOutcome.Failed, new IOException()),
        FailInMiddleware("middleware postpones", EntryOutcome.Deferred, new RetryLaterException(TimeSpan.FromHours(1))),
        FailInMiddleware("middleware refuses", EntryOutcome.GivenUp, new PermanentFailureException("No tenant.")),
    ];

    public IEnumerable<Move> ListMoves() => [.. ListMovesOfWorker(), .. ListMovesOfOthers()];

    /// <summary>Returns the move with which the other release takes over; null if that cannot happen now.</summary>
    public Move? FindReleaseChange()
    {
        var isPossible = _releaseChanges < _options.ReleaseChanges && _phase is Phase.NotDelivering or Phase.Advancing;
        return isPossible ? new Move("the other release takes over", run => run.ChangeRelease(), IsIncident: false) : null;
    }

    /// <summary>Lets an operator end the saga while middleware refuses each attempt, and <c>OnEnd</c> throws.</summary>
    public void EndByOperator()
    {
        _isPaused = false;
        for (var repairs = 0; repairs < MaxRepairs && !HasEnded; repairs++)
        {
            var mayAbort = !_saga.IsUndoing && !_saga.HasDoneAllSteps && !HasUnrecordedPivot;
            Repair(mayAbort ? SagaCommand.Abort : SagaCommand.Skip);
            while (!_queue.IsEmpty && !HasEnded)
            {
                var moves = ListMovesOfWorker().ToList();
                var move = moves.Find(move => move.Name is "middleware refuses" or "OnEnd throws") ?? moves[0];
                move.Make(this);
            }
        }

        Assert.True(HasEnded, "An operator cannot end the saga.");
    }

    private static Move FailInMiddleware(string name, EntryOutcome outcome, Exception cause)
        => new(name, run => run.Throw(CreateFailure(outcome, cause, hasCalledStep: false)));

    private IEnumerable<Move> ListMovesOfOthers()
    {
        var awaitsSignal = _saga is { Status: SagaStatus.Waiting, AwaitedSignal: not null };
        if (_timerTag is not null)
        {
            yield return new("the timer fires", run => run.FireTimer(), IsIncident: awaitsSignal || _isBlocked);
        }

        if (Array.Exists(_releases, release => release.Steps.Exists(step => step is WaitDefinition)))
        {
            var isAwaited = awaitsSignal && _queue.IsEmpty;
            yield return new("a signal is sent", run => run.Send(SagaCommand.Signal), IsIncident: !isAwaited);
        }

        if (!_ledger.IsCancelled)
        {
            yield return new("the customer cancels", run => run.Cancel());
        }

        // The guide tells operators to check that a pivot's work was not done.
        if (!HasUnrecordedPivot)
        {
            yield return new("an operator aborts", run => run.Repair(SagaCommand.Abort));
        }

        if (_queue is [_, .., { Command: SagaCommand.Skip or SagaCommand.Abort } repair])
        {
            yield return new("the repair's message is lost", run => run._queue = run._queue.Remove(repair));
        }

        if (_justAcknowledged is { } message)
        {
            yield return new("the acknowledgement is lost", run => run.LoseAcknowledgement(message));
        }

        yield return new("an operator retries", run => run.Repair(SagaCommand.Retry));
        yield return new("an operator skips", run => run.Repair(SagaCommand.Skip));
        yield return _isPaused
            ? new("an operator resumes", run => run._isPaused = false, IsIncident: false)
            : new("an operator pauses", run => run._isPaused = true);
    }

    private Move[] ListMovesOfWorker() => _phase switch
    {
        Phase.NotDelivering => ListArrivals(),
        Phase.Obeying => [new("the repair is obeyed", run => run.Obey(), IsIncident: false), s_interruption],
        Phase.Advancing => [.. ListNextWork(), s_interruption],
        Phase.RecordingStart => [new("the start is committed", run => run.RecordStart(), IsIncident: false), s_interruption],
        _ => [.. ListOutcomesOfCall(), s_interruption],
    };

    private Move[] ListArrivals()
    {
        if (_queue.IsEmpty || _isPaused)
        {
            return [];
        }

        var message = _queue[0];
        var mayLeaveStep = message.Command is SagaCommand.Skip or SagaCommand.Abort && IsCurrent(message);
        if (mayLeaveStep && _saga.HasBegun && _inbox is not null)
        {
            return
            [
                new($"{message.Command} finds a result", run => run.StoreInboxBeforeRepair(false), IsIncident: false),
                new("middleware refuses", run => run.StoreInboxBeforeRepair(isRefusedByMiddleware: true)),
            ];
        }

        return [new($"{message.Command} arrives", run => run.Obey(), IsIncident: false)];
    }

    private IEnumerable<Move> ListNextWork()
    {
        var work = Rules.ChooseWork(QueuedCancellation is not null, _isPaused, WasInterrupted);
        var findsResult = _inbox is not null && (_saga.HasBegun || WasInterrupted);
        var isBeginning = _saga is { Plan.Count: 0, IsUndoing: false };
        return work switch
        {
            NextWork.StoreCancellation => [Commits(rules => rules.Cancel(Reason))],
            NextWork.AcceptCancellation when !findsResult => [Commits(rules => rules.AcceptCancellation())],
            NextWork.Requeue => [Commits(rules => rules.Requeue())],
            NextWork.BeginOrEnd when isBeginning => [new("the first round begins", Begin, IsIncident: false)],
            NextWork.BeginOrEnd => [Commits(rules => rules.BeginOrEnd()), new("OnEnd throws", ThrowInOnEnd)],
            _ when !CanRunStep() => [new("the step cannot run", run => run.RefuseStep(), IsIncident: false)],
            _ when Step is WaitDefinition => ListOutcomesOfWait(),
            _ => s_outcomesOfMiddleware,
        };

        Move Commits(Action<SagaRules> change) => new($"{work}", run => run.Commit(change), IsIncident: false);

        static void Begin(SimulatedSaga run) => run.Commit(rules => rules.BeginOrEnd(), () => run._ledger.BeginRound(run.Release));

        static void ThrowInOnEnd(SimulatedSaga run)
            => run.Commit(rules => rules.GetStuck(new SagaObstacle(s_error, HasCalledStep: false, IsRetried: true)));
    }

    private IEnumerable<(string Name, Next Next)> ListResults()
    {
        yield return ("continues", s_continue);
        yield return ("continues as new", new Next { IsNewRound = true });
        yield return ("continues as new after a delay", new Next { IsNewRound = true, Delay = TimeSpan.FromDays(30) });
        if (!_options.HasGoTo)
        {
            yield break;
        }

        foreach (var step in _releases.SelectMany(release => release.Steps).Select(step => step.Name).Distinct())
        {
            yield return ($"goes to {step}", new Next { Step = step });
        }
    }

    private IEnumerable<Move> ListSuccesses()
        => ListResults().Select(result => new Move(result.Name, run => run.Succeed(result.Next), IsIncident: result.Next != s_continue));

    private IEnumerable<Move> ListOutcomesOfWait()
    {
        if (_keptSignals > 0)
        {
            return ListSuccesses();
        }

        if (_saga.AwaitedSignal is null || !_hasPassedDeadline)
        {
            return [new("no signal is there", run => run.BeginWait(), IsIncident: false)];
        }

        var recoveries = ListResults().Select(result => new Move($"times out and {result.Name}", run => run.TimeOut(result.Next)));
        return [new("times out", run => run.TimeOut(Next.Fail("Timed out.")), IsIncident: false), .. recoveries];
    }

    private IEnumerable<Move> ListOutcomesOfCall()
    {
        if (_inbox is { } committed)
        {
            return [new("takes the result from SQL", run => run.Succeed(committed), IsIncident: false)];
        }

        if (_saga.IsUndoing)
        {
            return [new("the undo succeeds", FinishUndo, IsIncident: false), .. ListFailures()];
        }

        return [.. ListSuccesses(), .. ListFailures(), .. ListCommitsInSql()];

        static void FinishUndo(SimulatedSaga run) => run.Commit(rules => rules.EndUndo(), () => run._ledger.Undo(run._saga));
    }

    private IEnumerable<Move> ListFailures()
    {
        var failure = CreateFailure(EntryOutcome.Failed, s_error, hasCalledStep: true);
        var last = CreateFailure(EntryOutcome.GivenUp, s_error, hasCalledStep: true);
        var answer = CreateFailure(EntryOutcome.GivenUp, s_refusal, hasCalledStep: true);
        yield return new("loses its reply", run => run.Throw(failure, hasEffect: true));
        yield return new("crashes after its effect", run => run.Crash());
        foreach (var (name, recovery) in ListRecoveries())
        {
            yield return new($"loses its last reply{name}", run => run.Throw(last, hasEffect: true, recovery));
            yield return new($"fails in its last attempt{name}", run => run.Throw(last, hasEffect: false, recovery));

            // A pivot must not report a failure if an earlier attempt has done its work.
            if (!_saga.IsUndoing && !HasUnrecordedPivot)
            {
                yield return new($"answers with a failure{name}", run => run.Throw(answer, hasEffect: false, recovery));
            }
        }
    }

    private IEnumerable<(string Name, Next? Next)> ListRecoveries()
    {
        if (_saga.IsUndoing || Step is not CallDefinition { OnFailure: not null })
        {
            return [("", null)];
        }

        return ListResults().Select(result => ($" and {result.Name}", (Next?)result.Next));
    }

    private IEnumerable<Move> ListCommitsInSql()
    {
        if (!_options.CommitsInSql)
        {
            yield break;
        }

        var timeout = CreateFailure(EntryOutcome.Failed, s_error, hasCalledStep: true);
        var misuse = new SagaObstacle(s_error, HasCalledStep: true, IsRetried: false);
        foreach (var (name, next) in ListResults())
        {
            var isRefused = IsRefused(() => new PlanRules(Release, _saga).ThrowIfResultIsRefused(next));
            Assert.True(isRefused == _ledger.MustRefuse(Release, next, hasStepSucceeded: true), "SQL and Redis accept other results.");
            if (!isRefused)
            {
                yield return Commits("crashes", run => run.Interrupt());
                yield return Commits("times out", run => run.Throw(timeout));
                yield return Commits("gets stuck", run => run.Commit(rules => rules.GetStuck(misuse)));
            }

            Move Commits(string ending, Action<SimulatedSaga> end) => new($"{name} in SQL and {ending}", run =>
            {
                run._inbox = next;
                end(run);
            });
        }
    }
}
