using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Decides which work of a saga can be undone, and which is final. The methods change only the record in memory.</summary>
internal sealed class UndoRules(SagaDefinition definition, SagaRecord saga)
{
    // Each commit writes the whole record, so its size is limited.
    private const int MaxUndos = 1000;

    public bool HasPassedPivot => saga.Pivot is not null || FindNewPivot() is not null;

    /// <summary>Gets a value indicating whether the current step may have done work that is final.</summary>
    /// <remarks>A step that this instance lacks may be a pivot.</remarks>
    public bool IsOutcomeUnknown => saga.AwaitsAnswer || (saga.HasBegun && CurrentStep is null or { MustAnswer: true });

    /// <summary>Gets a value indicating whether a cancellation may undo the current round now.</summary>
    public bool MayCancel => !IsOutcomeUnknown && !HasPassedPivot;

    private StepDefinition? CurrentStep => definition.Find(saga.Step);

    private int LastFinalVisit => saga.FinalVisit ?? SagaRecord.FirstVisitOf(saga.Seed!);

    /// <summary>Refuses to repeat a step in a loop unless its declaration says what happens to its earlier runs.</summary>
    public void ThrowIfLoopIsUnclear(StepDefinition step)
    {
        if (saga.IsUndoing)
        {
            return;
        }

        if (WouldRepeatFinalWork(step.Name))
        {
            throw Misuse.Create(
                $"A loop repeats the step '{step.Name}', whose work a pivot has made final. "
                + "Return Next.ContinueAsNew instead of Next.GoTo, to begin a new round.");
        }

        if (!step.HasUndo)
        {
            return;
        }

        var earlier = saga.Undos.FindAll(undo => undo.Visit != saga.Visit);
        if (!step.Options.UndoAllRuns && earlier.Exists(undo => undo.Step == step.Name))
        {
            throw Misuse.Create(
                $"A loop repeats the step '{step.Name}', which has an undo. Set its option UndoAllRuns if a failure must undo all "
                + "its runs. Or, for work that has succeeded and must stay, return Next.ContinueAsNew instead of Next.GoTo.");
        }

        if (earlier.Count >= MaxUndos)
        {
            throw Misuse.Create($"The saga has reached the limit of {MaxUndos} steps to undo. Use Next.ContinueAsNew in its loop.");
        }
    }

    /// <summary>Applies <c>IsPivot</c> to a step that succeeded before a release added the option.</summary>
    public void AdoptNewPivot()
    {
        if (!saga.IsUndoing && FindNewPivot() is { } pivot)
        {
            MakeFinal(pivot.Visit, pivot.Step);
        }
    }

    /// <summary>Notes that the current step may have had an effect. An unknown step may have run on another instance.</summary>
    public void Remember(bool hasSucceeded)
    {
        if (saga.Step is null)
        {
            return;
        }

        // An instance that lacks the step must not replace what another one has stored about it.
        var step = CurrentStep;
        var isStored = step is null && saga.HasBegun && !hasSucceeded;
        saga.HasBegun = true;
        if (saga.IsUndoing || isStored)
        {
            return;
        }

        saga.AwaitsAnswer |= step is { MustAnswer: true };
        saga.IsAtPivot |= step is { Options.IsPivot: true };
        saga.Undos.RemoveAll(undo => undo.Visit == saga.Visit);
        if (step is null || (step.HasUndo && (hasSucceeded || !step.IsTransactional)))
        {
            saga.Undos.Add(new PendingUndo(saga.Step, saga.Visit, hasSucceeded));
        }
    }

    /// <summary>Notes that the current step is a wait. An instance that lacks it may have assumed that it has an effect.</summary>
    public void ForgetEffect()
    {
        saga.HasBegun = false;
        saga.Undos.RemoveAll(undo => undo.Visit == saga.Visit);
    }

    /// <summary>Counts the current step as successful, which can make earlier work final.</summary>
    public void Pass()
    {
        saga.Done.RemoveAll(done => done.Step == saga.Step);
        saga.Done.Add(new DoneStep(saga.Step!, saga.Visit));
        if (saga.IsAtPivot || CurrentStep is { Options.IsPivot: true })
        {
            MakeFinal(saga.Visit, saga.Step);
        }
    }

    /// <summary>Makes all work final. The new round has no undo and no pivot yet.</summary>
    public void FinishRound()
    {
        MakeFinal(saga.Visit, pivot: null);
        saga.Done.Clear();
        saga.FinalSteps.Clear();
    }

    /// <summary>Returns true if an operator's request to retry, skip or abort still applies.</summary>
    public bool IsCurrent(SagaMessage repair)
    {
        var seen = repair.Seen;
        if (repair.Command != SagaCommand.Abort)
        {
            return saga.IsAt(seen.Visit);
        }

        if (saga.Status is null || saga.IsUndoing || saga.HasDoneAllSteps)
        {
            return false;
        }

        if (seen.Visit == saga.Visit)
        {
            // The operator cannot have checked the outcome of a later attempt.
            return seen.Calls == saga.Calls || !IsOutcomeUnknown;
        }

        // A loop can move on faster than an operator can act. That matters only if work has become final in the meantime.
        return seen.Visit > LastFinalVisit && seen.Visit < saga.Visit && !IsOutcomeUnknown;
    }

    private void MakeFinal(int visit, string? pivot)
    {
        saga.FinalVisit = visit;
        saga.Pivot = pivot;
        saga.FinalSteps = ListFinalSteps(visit);
        saga.Undos.RemoveAll(undo => undo.Visit <= visit);
    }

    private bool WouldRepeatFinalWork(string step)
    {
        // A step that has committed in SQL can count as done before the saga leaves it. Its next attempt only reads that result.
        if (saga.Done.Contains(new DoneStep(step, saga.Visit)))
        {
            return false;
        }

        var finalSteps = FindNewPivot() is { } pivot ? ListFinalSteps(pivot.Visit) : saga.FinalSteps;
        return finalSteps.Contains(step);
    }

    /// <summary>Returns the steps whose work is final once the given visit is. A failed step counts if it has an undo.</summary>
    private List<string> ListFinalSteps(int visit)
    {
        var done = saga.Done.Where(done => done.Visit <= visit).Select(done => done.Step);
        var begun = saga.Undos.Where(undo => undo.Visit <= visit).Select(undo => undo.Step);
        return [.. saga.FinalSteps.Union(done).Union(begun)];
    }

    /// <summary>Returns the last step that has succeeded before a release made it a pivot; null if there is none.</summary>
    private DoneStep? FindNewPivot()
        => saga.Done.FindLast(done => definition.Find(done.Step) is { Options.IsPivot: true } && done.Visit > LastFinalVisit);
}
