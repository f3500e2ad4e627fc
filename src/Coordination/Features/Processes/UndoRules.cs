using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Decides which work of a process can be undone, and which is final. The methods change only the record in memory.</summary>
internal sealed class UndoRules(ProcessDefinition definition, ProcessRecord process)
{
    // Each commit writes the whole record, so its size is limited.
    private const int MaxUndos = 1000;

    public bool HasPassedPivot => process.Pivots is not null || FindNewPivots().Any();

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

        if (step.Options.IsPivot && FindNewPivots().Concat(process.Pivots ?? []).Any(pivot => pivot.Step == step.Name))
        {
            throw Misuse.Create(
                $"A loop repeats the pivot '{step.Name}', which has already succeeded. "
                + "To make each round final, set its option Rounds to LoopRounds.Keep instead of setting IsPivot.");
        }

        if (!step.HasUndo)
        {
            return;
        }

        var earlier = process.Undos.FindAll(undo => undo.Visit != process.Visit);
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

    /// <summary>Applies <c>IsPivot</c> and <c>LoopRounds.Keep</c> to steps that succeeded before a release added the option.</summary>
    public void AdoptDeclarations()
    {
        if (process.IsUndoing || process.HasEnded)
        {
            return;
        }

        foreach (var pivot in FindNewPivots().OrderBy(done => done.Visit).ToList())
        {
            PassPivot(pivot);
        }

        if (process.RoundStart is null && process.Undos.Exists(undo => undo.HasSucceeded && IsInKeptLoop(undo)))
        {
            KeepWorkOfRound();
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

        // An instance that lacks the step must not replace what another one has stored about it.
        var step = CurrentStep;
        var isStored = step is null && process.HasBegun && !hasSucceeded;
        process.HasBegun = true;
        if (process.IsUndoing || isStored)
        {
            return;
        }

        process.AwaitsAnswer |= step is { MustAnswer: true };
        process.IsAtPivot |= step is { Options.IsPivot: true };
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

    /// <summary>Counts the current step as successful, which can make earlier work final.</summary>
    /// <param name="following">The step that runs next; null if there is none.</param>
    public void Pass(string? following)
    {
        var step = CurrentStep;
        var done = new DoneStep(process.Step!, process.Visit);
        var isPivot = step is { Options.IsPivot: true } || (process.IsAtPivot && step is not { KeepsRounds: true });
        if (isPivot)
        {
            PassPivot(done);
            return;
        }

        if (!process.Undos.Exists(undo => undo.Visit == done.Visit && undo.HasSucceeded))
        {
            process.DoneWithoutUndo = WithLatest(process.DoneWithoutUndo, done);
        }

        if (step is { KeepsRounds: true } || process.AwaitsAnswer)
        {
            ContinueRound(step, following);
        }
    }

    /// <summary>Finishes the current round if the process returns to its start.</summary>
    public void FinishRoundBefore(string? following)
    {
        if (process.RoundStart is { } start && PositionOf(following) <= PositionOf(start))
        {
            FinishRound();
        }
    }

    /// <summary>Returns true if an operator's decision to abort the process still applies.</summary>
    public bool MayAbort(SeenPosition seen)
    {
        if (process.Status is null || process.IsUndoing || process.HasDoneAllSteps)
        {
            return false;
        }

        if (seen.Visit == process.Visit)
        {
            // The operator cannot have checked the outcome of a later attempt.
            return seen.Calls == process.Calls || !IsOutcomeUnknown;
        }

        // A loop can move on faster than an operator can act. That matters only if a pivot has run in the meantime.
        var lastFinalVisit = process.Pivots?[^1].Visit ?? ProcessRecord.FirstVisitOf(process.Seed!);
        return seen.Visit > lastFinalVisit && seen.Visit < process.Visit && !IsOutcomeUnknown;
    }

    private static DoneStep[] WithLatest(DoneStep[]? steps, DoneStep latest)
        => [.. Array.FindAll(steps ?? [], earlier => earlier.Step != latest.Step), latest];

    private void ContinueRound(StepDefinition? step, string? following)
    {
        if (step is not WaitDefinition)
        {
            process.RoundStart ??= process.Step;
        }

        var leavesRound = following is null || definition.Find(following) is { KeepsRounds: false };
        if (leavesRound && process.RoundStart is not null)
        {
            FinishRound();
        }
        else if (step is null or CallDefinition { HasUndo: false })
        {
            KeepWorkOfRound();
        }
    }

    private void FinishRound()
    {
        KeepWorkOfRound();
        process.RoundStart = null;
    }

    /// <summary>Forgets the undos of the loop. A failed step is still undone, unless the process has run it again.</summary>
    private void KeepWorkOfRound()
    {
        var ofLoop = process.Undos.FindAll(IsInKeptLoop);
        var failed = ofLoop.GroupBy(undo => undo.Step).Select(visits => visits.Last()).Where(undo => !undo.HasSucceeded);
        var kept = ofLoop.Except(failed).ToHashSet();
        process.Undos.RemoveAll(kept.Contains);
        process.HasKeptRounds = true;
    }

    private void PassPivot(DoneStep pivot)
    {
        process.Pivots = WithLatest(process.Pivots, pivot);
        process.Undos.RemoveAll(undo => undo.Visit <= pivot.Visit);
        process.DoneWithoutUndo = process.DoneWithoutUndo?.Where(done => done.Visit > pivot.Visit).ToArray();
        if (pivot.Visit == process.Visit)
        {
            process.RoundStart = null;
        }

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

    /// <summary>Returns the steps that have succeeded before a release made them pivots.</summary>
    private IEnumerable<DoneStep> FindNewPivots()
    {
        var withUndo = process.Undos.Where(undo => undo.HasSucceeded).Select(undo => new DoneStep(undo.Step, undo.Visit));
        return withUndo.Concat(process.DoneWithoutUndo ?? []).Where(done => definition.Find(done.Step) is { Options.IsPivot: true });
    }

    private bool IsInKeptLoop(PendingUndo undo) => definition.Find(undo.Step) is { KeepsRounds: true };

    private int PositionOf(string? step) => step is null ? process.Plan.Count : process.Plan.IndexOf(step);

    /// <summary>Returns the rest of the plan, with null for each step that this instance lacks.</summary>
    private IEnumerable<StepDefinition?> StepsFrom(int position) => process.Plan.Skip(position).Select(definition.Find);
}
