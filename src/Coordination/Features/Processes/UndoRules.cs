using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Decides which work of a process can be undone, and which is final. The methods change only the record in memory.</summary>
internal sealed class UndoRules(ProcessDefinition definition, ProcessRecord process)
{
    // Each commit writes the whole record, so its size is limited.
    private const int MaxUndos = 1000;

    public bool HasPassedPivot => process.Pivots is not null || process.Undos.Exists(IsSuccessOfPivot);

    /// <summary>Gets a value indicating whether the current step may have done work that is final.</summary>
    /// <remarks>A step that this instance lacks may be a pivot.</remarks>
    public bool IsOutcomeUnknown => process.AwaitsAnswer || (process.HasBegun && CurrentStep is null or { MustAnswer: true });

    /// <summary>Gets a value indicating whether a cancellation may undo the process at its current step.</summary>
    public bool MayCancel
    {
        get
        {
            if (IsOutcomeUnknown)
            {
                return false;
            }

            var isBetweenRounds = CurrentStep is { KeepsRounds: true } && process.RoundStart is null;
            return isBetweenRounds || !HasPassedPivot;
        }
    }

    private StepDefinition? CurrentStep => definition.Find(process.Step);

    /// <summary>Refuses to repeat a step in a loop unless its declaration says what happens to the earlier rounds.</summary>
    public void ThrowIfLoopIsUnclear(StepDefinition step)
    {
        if (process.IsUndoing)
        {
            return;
        }

        var earlier = process.Undos.FindAll(undo => undo.Visit != process.Visit);
        if (step.Options.IsPivot)
        {
            ThrowIfPivotHasSucceeded(step, earlier);
        }

        if (!step.HasUndo)
        {
            return;
        }

        var lacksChoice = step.Options is { IsPivot: false, Rounds: LoopRounds.Unspecified };
        if (lacksChoice && earlier.Exists(undo => undo.Step == step.Name))
        {
            throw Misuse.Create(
                $"A loop repeats the step '{step.Name}', which has an undo. Set its option Rounds to LoopRounds.Keep if each "
                + "round is final, or to LoopRounds.Undo if a failure must undo all rounds.");
        }

        if (earlier.Count >= MaxUndos)
        {
            throw Misuse.Create(
                $"The process has reached the limit of {MaxUndos} steps to undo. Set Rounds to LoopRounds.Keep in its loop.");
        }
    }

    /// <summary>Makes work final if a release has declared it so after it was done.</summary>
    public void AdoptDeclarations()
    {
        if (process.IsUndoing || process.HasEnded)
        {
            return;
        }

        if (process.Undos.FindLast(IsSuccessOfPivot) is { } pivot)
        {
            PassPivot(pivot.Step, pivot.Visit);
        }

        if (process.RoundStart is null && process.Undos.FindLast(undo => undo.HasSucceeded && IsInKeptLoop(undo)) is { } last)
        {
            KeepRounds(last.Visit);
        }

        UpdateForwardOnly();
    }

    /// <summary>Notes that the current step may have had an effect. An unknown step may have run on another instance.</summary>
    public void Remember(bool hasSucceeded)
    {
        if (process.Step is null)
        {
            return;
        }

        process.HasBegun = true;
        if (process.IsUndoing)
        {
            return;
        }

        var step = CurrentStep;
        process.AwaitsAnswer |= step is { MustAnswer: true };
        process.Undos.RemoveAll(undo => undo.Visit == process.Visit);
        if (step is null || (step.HasUndo && (hasSucceeded || !step.IsTransactional)))
        {
            process.Undos.Add(new PendingUndo(process.Step, process.Visit, hasSucceeded));
        }
    }

    /// <summary>Notes that the current step is a wait. An instance that lacks it may have assumed that it has an effect.</summary>
    public void ForgetEffect()
    {
        process.HasBegun = false;
        process.Undos.RemoveAll(undo => undo.Visit == process.Visit);
    }

    /// <summary>Counts the current step as done, which can pass a pivot or finish a round.</summary>
    /// <param name="following">The step that runs next; null if there is none.</param>
    public void Pass(string? following)
    {
        var step = CurrentStep;
        if (step is CallDefinition { KeepsRounds: true })
        {
            ContinueRound(step, following);
        }
        else if (step is { Options.IsPivot: true } || process.AwaitsAnswer)
        {
            PassPivot(process.Step!, process.Visit);
        }
    }

    /// <summary>Finishes the current round if the process returns to its start without running its remaining steps.</summary>
    public void FinishRoundBefore(string? following)
    {
        if (process.RoundStart is { } start && PositionOf(following) <= PositionOf(start))
        {
            KeepRounds(process.Visit);
        }
    }

    /// <summary>Returns true if an operator's decision to abort the process at a visit still applies.</summary>
    public bool MayAbort(int visit)
    {
        if (process.Status is null || process.IsUndoing || process.HasDoneAllSteps)
        {
            return false;
        }

        // A loop can move on faster than an operator can act. That matters only if more work has become final, or may have.
        var lastFinalVisit = process.Pivots?[^1].Visit ?? ProcessRecord.FirstVisitOf(process.Seed!);
        var isSameSituation = visit > lastFinalVisit && visit < process.Visit && !IsOutcomeUnknown;
        return visit == process.Visit || isSameSituation;
    }

    private void ThrowIfPivotHasSucceeded(StepDefinition step, List<PendingUndo> earlier)
    {
        var isPassed = Array.Exists(process.Pivots ?? [], pivot => pivot.Step == step.Name);
        if (isPassed || earlier.Exists(undo => undo.HasSucceeded && undo.Step == step.Name))
        {
            throw Misuse.Create(
                $"A loop repeats the pivot '{step.Name}', which has already succeeded. "
                + "To make each round final, set its option Rounds to LoopRounds.Keep instead of setting IsPivot.");
        }
    }

    private void ContinueRound(StepDefinition step, string? following)
    {
        process.RoundStart ??= step.Name;
        var firstRemaining = Math.Max(PositionOf(step.Name) + 1, PositionOf(following));
        if (!StepsFrom(firstRemaining).Any(later => later is CallDefinition { KeepsRounds: true, Options.IsRetired: false }))
        {
            KeepRounds(process.Visit);
        }
    }

    private void KeepRounds(int lastVisit)
    {
        process.Undos.RemoveAll(undo => undo.Visit <= lastVisit && IsInKeptLoop(undo));
        process.RoundStart = null;
        process.HasKeptRounds = true;
    }

    private void PassPivot(string step, int visit)
    {
        var others = Array.FindAll(process.Pivots ?? [], pivot => pivot.Step != step);
        process.Pivots = [.. others, new PassedPivot(step, visit)];
        process.Undos.RemoveAll(undo => undo.Visit <= visit);
        process.RoundStart = null;
        UpdateForwardOnly();
    }

    private void UpdateForwardOnly()
    {
        if (process.Pivots is [.., var pivot])
        {
            var first = Math.Min(PositionOf(pivot.Step), PositionOf(process.Step));
            process.IsForwardOnly = StepsFrom(first).All(step => step is { KeepsRounds: false });
        }
    }

    private bool IsSuccessOfPivot(PendingUndo undo) => undo.HasSucceeded && definition.Find(undo.Step) is { Options.IsPivot: true };

    private bool IsInKeptLoop(PendingUndo undo) => definition.Find(undo.Step) is { KeepsRounds: true };

    private int PositionOf(string? step) => step is null ? process.Plan.Count : process.Plan.IndexOf(step);

    /// <summary>Returns the rest of the plan, with null for each step that this instance lacks.</summary>
    private IEnumerable<StepDefinition?> StepsFrom(int position) => process.Plan.Skip(position).Select(definition.Find);
}
