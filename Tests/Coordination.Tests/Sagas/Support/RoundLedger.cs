using System.Text;

namespace AspireRedis.Coordination.Tests.Support.Sagas;

/// <summary>The work that other systems have seen, and the guide's promises about it. It uses none of the library's rules.</summary>
/// <remarks>The name of each step is one letter. A step that replaces another one has the same letter in lower case.</remarks>
internal sealed class RoundLedger
{
    // The steps of the round, and its visits that have or may have begun, oldest first.
    private string _plan = "";
    private List<Run> _runs = [];

    // The step that must come next, and what has happened since the saga reached it.
    private string? _step;
    private Facts _facts;

    private bool _hasFailed;
    private bool _isUndoing;
    private bool _hasPassedPivot;
    private bool _hasFinalWork;

    [Flags]
    private enum Facts
    {
        None = 0,
        ReachedAsPivot = 1,
        ReachedAsPivotWithoutUndo = 2,
        SeenAsPivot = 4,

        /// <summary>The step was called, or the guide allows the library to assume that.</summary>
        CountsAsBegun = 8,
        HasEffect = 16,
        HasEffectAsPivotWithoutUndo = 32,
    }

    public bool IsCancelled { get; set; }

    public bool IsAborted { get; set; }

    public static bool MustAnswer(StepDefinition? step) => step is CallDefinition { Options.IsPivot: true, HasUndo: false };

    public RoundLedger Copy()
    {
        var copy = (RoundLedger)MemberwiseClone();
        copy._runs = [.. _runs];
        return copy;
    }

    /// <summary>Appends the values on which later checks depend.</summary>
    public void Describe(StringBuilder text, SagaRecord saga)
    {
        text.Append(_plan).Append((int)_facts).AddFlags(IsCancelled, IsAborted, _hasFailed, _hasPassedPivot, _hasFinalWork);
        foreach (var run in _runs)
        {
            text.Append(run.Step).AddFlags(run.HasSucceeded, run.IsUndoOwed, run.IsFinal, run.Visit == saga.Visit);
        }
    }

    /// <summary>Returns the position of a visit among those of the round, which does not depend on the earlier rounds.</summary>
    public int RankOf(int visit) => _runs.Count(run => run.Visit < visit);

    /// <summary>Returns true if the step has had its effect as a pivot without an undo, but has not answered yet.</summary>
    public bool HasUnrecordedPivot(SagaDefinition release)
    {
        var isPivotNow = _facts.HasFlag(Facts.HasEffect) && MustAnswer(release.Find(_step));
        return isPivotNow || _facts.HasFlag(Facts.HasEffectAsPivotWithoutUndo);
    }

    /// <summary>Returns true if the saga must be stuck instead of following a result.</summary>
    public bool MustRefuse(SagaDefinition release, Next next, bool hasStepSucceeded)
    {
        if (next.Step is null || _plan.Contains(next.Step, StringComparison.Ordinal))
        {
            return false;
        }

        var needed = _runs.Where(run => run.HasSucceeded).Select(run => run.Step).Append(next.Step).ToList();
        if (hasStepSucceeded)
        {
            needed.Add(_step!);
        }

        return needed.Exists(step => release.Find(step) is null or { Options.IsRetired: true });
    }

    /// <summary>Checks that the guide gives a reason why the saga is stuck before it calls a step.</summary>
    public void CheckRefusal(SagaDefinition release, SagaRecord saga)
    {
        var step = release.Find(saga.Step)!;
        var isLoopUnclear = step is { HasUndo: true, Options.UndoAllRuns: false };
        var hasReason = ListEarlierRuns(saga).Any(run => run.IsFinal || isLoopUnclear);
        Assert.True(hasReason, "The saga refuses a step without a reason.");
    }

    /// <summary>Notes what an instance knows when it begins a commit.</summary>
    public void BeginCommit(SagaDefinition release, SagaRecord saga, bool wasInterrupted)
    {
        if (_isUndoing)
        {
            return;
        }

        AdoptNewPivot(release);
        var step = release.Find(_step);
        if (wasInterrupted && _step is not null && MayGuessStart(step))
        {
            _facts |= Facts.CountsAsBegun;
            ChangeRun(saga, run => run);
        }

        if (step is { Options.IsPivot: true })
        {
            _facts |= Facts.SeenAsPivot;
        }

        if (step is { HasUndo: false } && _facts.HasFlag(Facts.CountsAsBegun))
        {
            // A release may have removed the undo.
            ChangeRun(saga, run => run with { IsUndoOwed = false });
        }
    }

    public void Call(SagaDefinition release, SagaRecord saga, bool wasInterrupted)
    {
        if (_isUndoing)
        {
            var index = _runs.FindIndex(run => run.Visit == saga.CurrentUndo!.Visit);
            Assert.True(index >= 0 && !_runs[index].IsFinal, "A step is undone, although it is final or has not begun.");
            Assert.False(_runs.Skip(index + 1).Any(run => run.IsUndoOwed), "An undo is out of order.");
            return;
        }

        // A call commits nothing, so a new pivot does not yet bind the other release.
        var adopted = Copy();
        adopted.AdoptNewPivot(release);
        var step = release.Find(_step)!;
        adopted.CheckRepetition(step, saga);
        adopted.CheckCancellation(step, saga, wasInterrupted);
        _facts |= Facts.CountsAsBegun;
        ChangeRun(saga, run => run with { IsUndoOwed = run.IsUndoOwed || step.HasUndo });
    }

    /// <summary>Notes that a call has had its effect in another system, although the saga does not learn of it.</summary>
    public void Apply(StepDefinition step)
    {
        if (!_isUndoing)
        {
            _facts |= MustAnswer(step) ? Facts.HasEffectAsPivotWithoutUndo : Facts.HasEffect;
        }
    }

    public void Fail() => _hasFailed |= !_hasPassedPivot;

    /// <summary>Notes that the current step has succeeded, or that an operator has done it by hand.</summary>
    public void Pass(SagaDefinition release, SagaRecord saga)
    {
        // If the releases disagree and the saga has reached an ordinary step, the library may follow either of them.
        var wasPivot = _facts.HasFlag(Facts.ReachedAsPivot) || (_facts.HasFlag(Facts.SeenAsPivot) && saga.IsAtPivot);
        _runs = _runs.ConvertAll(run => run.Step == _step && !run.IsFinal ? run with { HasSucceeded = false } : run);
        ChangeRun(saga, run => run with { HasSucceeded = true });
        _facts &= ~(Facts.HasEffect | Facts.HasEffectAsPivotWithoutUndo);
        if (wasPivot || release.Find(_step) is { Options.IsPivot: true })
        {
            PassPivot(saga.Visit);
        }
    }

    public void FinishRound()
    {
        _runs.Clear();
        _hasPassedPivot = false;
        _hasFinalWork = true;
    }

    public void BeginRound(SagaDefinition release)
    {
        _plan = ListActiveSteps(release);
        Reach(release, _plan[..1]);
    }

    /// <summary>Moves to the step that a result chooses.</summary>
    public void Follow(SagaDefinition release, Next next)
    {
        Assert.False(HasUnrecordedPivot(release), "The saga leaves a pivot that has had its effect, but has not answered.");
        if (next.IsNewRound)
        {
            FinishRound();
            BeginRound(release);
            return;
        }

        if (next.Step is null)
        {
            var following = _plan.IndexOf(_step!, StringComparison.Ordinal) + 1;
            Reach(release, following < _plan.Length ? _plan.Substring(following, 1) : null);
            return;
        }

        if (!_plan.Contains(next.Step, StringComparison.Ordinal))
        {
            _plan = ListActiveSteps(release);
        }

        Reach(release, next.Step);
    }

    /// <summary>Notes that the current undo has succeeded, or that an operator has done it by hand.</summary>
    public void Undo(SagaRecord saga) => _runs.RemoveAll(run => run.Visit == saga.CurrentUndo!.Visit);

    /// <summary>Checks the record after a commit.</summary>
    public void EndCommit(SagaDefinition release, SagaRecord saga)
    {
        if (saga.IsUndoing && !_isUndoing)
        {
            Assert.True(IsAborted || IsCancelled || _hasFailed, "The saga is undone, although no step has failed.");
            Assert.True(IsAborted || !_hasPassedPivot, "A round is left unfinished after its pivot.");
            Assert.False(HasUnrecordedPivot(release), "The saga is undone, although its pivot has had its effect.");
            _isUndoing = true;
            Reach(release, step: null);
        }

        Assert.True(_isUndoing || saga.Step == _step, "The saga is at another step than its round requires.");
        var hasDoneAllSteps = _plan.Length > 0 && _step is null && !_isUndoing;
        Assert.True(hasDoneAllSteps || saga.Cancellation != CancellationStatus.TooLate, "A cancellation is too late while steps remain.");
        if (!saga.HasEnded)
        {
            return;
        }

        var earlyEnd = _hasFinalWork ? SagaStatus.Stopped : SagaStatus.Undone;
        var owesUndo = _runs.Exists(run => run is { IsUndoOwed: true, IsFinal: false });
        Assert.True(saga.Status == (hasDoneAllSteps ? SagaStatus.Completed : earlyEnd), "The status is wrong.");
        Assert.True(hasDoneAllSteps || !owesUndo, "The saga has ended early, and an undo is missing.");
        Assert.True(saga.Cancellation != CancellationStatus.Waiting, "A cancellation still waits after the end.");
    }

    private static string ListActiveSteps(SagaDefinition release)
        => string.Concat(release.Steps.Where(step => !step.Options.IsRetired).Select(step => step.Name));

    private bool MayGuessStart(StepDefinition? step) => step is null || !_facts.HasFlag(Facts.ReachedAsPivotWithoutUndo);

    private IEnumerable<Run> ListEarlierRuns(SagaRecord saga) => _runs.Where(run => run.Step == _step && run.Visit != saga.Visit);

    private void CheckRepetition(StepDefinition step, SagaRecord saga)
    {
        foreach (var run in ListEarlierRuns(saga))
        {
            Assert.False(run.IsFinal && (run.HasSucceeded || run.IsUndoOwed), "A step repeats final work.");
            Assert.False(run.IsUndoOwed && step.HasUndo && !step.Options.UndoAllRuns, "A step is repeated without UndoAllRuns.");
        }

        var others = _runs.Where(run => run.HasSucceeded && run.Step != _step);
        var hasTwin = others.Any(run => run.Step.Equals(_step, StringComparison.OrdinalIgnoreCase));
        Assert.False(hasTwin, "A round runs a step and also its replacement.");
    }

    private void CheckCancellation(StepDefinition step, SagaRecord saga, bool wasInterrupted)
    {
        if (!IsCancelled || _hasPassedPivot)
        {
            return;
        }

        var hasBegun = _facts.HasFlag(Facts.CountsAsBegun) || (wasInterrupted && MayGuessStart(step));
        var hasBegunAsPivot = _facts.HasFlag(Facts.SeenAsPivot) && saga.AwaitsAnswer;
        Assert.True(hasBegun, "A step begins after a cancellation.");
        Assert.True(MustAnswer(step) || hasBegunAsPivot, "A step is repeated after a cancellation.");
    }

    private void AdoptNewPivot(SagaDefinition release)
    {
        var succeeded = _runs.Where(run => run is { HasSucceeded: true, IsFinal: false });
        if (succeeded.LastOrDefault(run => release.Find(run.Step) is { Options.IsPivot: true }) is { } pivot)
        {
            PassPivot(pivot.Visit);
        }
    }

    private void PassPivot(int visit)
    {
        _runs = _runs.ConvertAll(run => run.Visit <= visit ? run with { IsFinal = true } : run);
        _hasPassedPivot = true;
        _hasFinalWork = true;
    }

    private void Reach(SagaDefinition release, string? step)
    {
        _step = step;
        var declared = release.Find(step);
        _facts = declared is { Options.IsPivot: true } ? Facts.ReachedAsPivot | Facts.SeenAsPivot : Facts.None;
        if (MustAnswer(declared))
        {
            _facts |= Facts.ReachedAsPivotWithoutUndo;
        }
    }

    /// <summary>Changes the run of the current visit, and first adds it if it is missing.</summary>
    private void ChangeRun(SagaRecord saga, Func<Run, Run> change)
    {
        if (_runs.LastOrDefault()?.Visit != saga.Visit)
        {
            _runs.Add(new Run(_step!, saga.Visit));
        }

        _runs[^1] = change(_runs[^1]);
    }

    private sealed record Run(string Step, int Visit, bool HasSucceeded = false, bool IsUndoOwed = false, bool IsFinal = false);
}

internal static class FlagText
{
    /// <summary>Appends up to 15 flags as one character.</summary>
    public static StringBuilder AddFlags(this StringBuilder text, params ReadOnlySpan<bool> flags)
    {
        var bits = 1;
        foreach (var flag in flags)
        {
            bits = (2 * bits) + (flag ? 1 : 0);
        }

        return text.Append('#').Append((char)bits);
    }
}
