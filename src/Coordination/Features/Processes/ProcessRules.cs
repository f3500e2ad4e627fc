using System.Diagnostics;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>Decides what a process does next. The methods change only the record in memory.</summary>
/// <remarks>A new <see cref="ProcessRecord.Tag"/> requests the next delivery, and makes all earlier requests obsolete.</remarks>
internal sealed class ProcessRules(ProcessDefinition definition, ProcessRecord process, DateTimeOffset now)
{
    // Each commit writes the whole record, so its size is limited.
    private const int MaxTimeline = 50;
    private const int MaxTextLength = 1000;
    private const int MaxItems = 1000;

    public void Start(string seed)
    {
        process.Seed = seed;
        process.Visit = ProcessRecord.FirstVisitOf(seed);
        Note("Started.");
        if (process.IsUndoing)
        {
            End(ProcessStatus.Undone);
            return;
        }

        Enter(FindFollowingStep());
    }

    /// <summary>
    /// Enters the first step if the process was started by a service that declares no steps. Otherwise, all steps are done, so
    /// this completes the process.
    /// </summary>
    public void BeginOrComplete()
    {
        if (process.Plan.Count == 0 && FindFollowingStep() is { } first)
        {
            Enter(first);
            return;
        }

        End(ProcessStatus.Completed);
    }

    public void BeginWait(string signal, TimeSpan timeout)
    {
        process.Status = ProcessStatus.Waiting;
        process.AwaitedSignal = signal;
        process.Error = null;
        ContinueAfter(timeout);
    }

    /// <summary>Applies the result of a step or an undo that has returned.</summary>
    public void Apply(StepDefinition step, Next next)
    {
        if (process.IsUndoing)
        {
            Note("Undone.");
            Leave();
            return;
        }

        RememberUndo(hasSucceeded: next.FailureReason is null);
        if (next.FailureReason is { } reason)
        {
            BeginUndo("Failed", reason);
            return;
        }

        Note("Done.");
        var following = ChooseStep(next);

        // If the last step has an undo, complete the process in a separate delivery, so that a queued cancellation runs first.
        if (following is null && !step.HasUndo && next.Delay <= TimeSpan.Zero)
        {
            End(ProcessStatus.Completed);
            return;
        }

        Enter(following, next.Delay);
    }

    /// <summary>Applies the decision about an attempt that has thrown.</summary>
    public void FailAttempt(DeliveryDecision decision, int maxAttempts)
    {
        RememberUndo(hasSucceeded: false);
        if (decision.Outcome == EntryOutcome.Deferred)
        {
            RunAfter(decision.Delay);
            return;
        }

        var failure = decision.Cause!;
        var error = failure is PermanentFailureException ? failure.Message : $"{failure.GetType().Name}: {failure.Message}";
        var attempt = $"{(process.IsUndoing ? "Undo attempt" : "Attempt")} {process.Failures + 1} of {maxAttempts} failed";
        process.MaxAttempts = maxAttempts;
        if (decision.Outcome == EntryOutcome.Failed)
        {
            NoteError(attempt, error);
            process.Failures++;
            RunAfter(RetryPolicy.DelayWithJitter(decision));
        }
        else if (process.IsUndoing)
        {
            GetStuck(attempt, error);
            process.Tag = null;
        }
        else
        {
            BeginUndo(attempt, error);
        }
    }

    /// <summary>Stops the process. It keeps its tag, so a requeued dead letter continues it.</summary>
    public void GetStuck(string heading, string error)
    {
        if (process.Status is null || process.HasEnded)
        {
            return;
        }

        RememberUndo(hasSucceeded: false);
        NoteError(heading, error);
        Note("Stuck. An operator must retry or skip.");
        process.Status = ProcessStatus.Stuck;
        process.DueAt = null;
    }

    public void NoteError(string heading, string error)
    {
        Note($"{heading}: {error}");
        process.Error = Shorten(error);
    }

    public void Signal(string id, ProcessPayload signal)
    {
        if (process.SignalIds.Contains(id))
        {
            Note($"Ignored a repeated signal '{signal.Type}'.");
            return;
        }

        if (process.HasEnded || process.IsUndoing)
        {
            Note($"The signal '{signal.Type}' came too late.");
            return;
        }

        if (process.Signals.Count == MaxItems)
        {
            throw new PermanentFailureException($"The process already has {MaxItems} signals that no wait has taken.");
        }

        Note($"Received the signal '{signal.Type}'.");
        process.SignalIds = [.. process.SignalIds.Append(id).TakeLast(MaxItems)];
        process.Signals.Add(signal);
        if (process.Status is null)
        {
            ContinueAfter(definition.RetentionPeriod);
        }
        else if (process.AwaitedSignal == signal.Type)
        {
            RunAfter(TimeSpan.Zero);
        }
    }

    public void Cancel(string reason)
    {
        if (process.HasEnded || process.IsUndoing)
        {
            Note($"A cancellation came too late: {reason}");
        }
        else if (process.Status is null)
        {
            Note($"Cancelled before the start: {reason}");
            process.UndoReason = Shorten(reason);
            ContinueAfter(definition.RetentionPeriod);
        }
        else
        {
            BeginUndo("Cancelled", reason);
        }
    }

    public void Retry(int visit)
    {
        // Do not retry a wait for a signal, because the new delivery would be treated as a timeout.
        var awaitsSignal = process is { Status: ProcessStatus.Waiting, AwaitedSignal: not null } && process.DueAt > now;
        if (!IsAt(visit) || awaitsSignal)
        {
            return;
        }

        if (process.Status == ProcessStatus.Stuck)
        {
            process.Failures = 0;
        }

        Note("An operator has requested a retry.");
        RunAfter(TimeSpan.Zero);
    }

    public void Skip(int visit)
    {
        if (IsAt(visit) && process.Step is not null)
        {
            Note(process.IsUndoing ? "An operator has skipped the undo." : "An operator has skipped the step.");
            process.Skipped++;
            Leave();
        }
    }

    private static string Shorten(string text) => text[..Math.Min(text.Length, MaxTextLength)];

    private bool IsAt(int visit) => process.Visit == visit && process is { Status: not null, HasEnded: false };

    private string? ChooseStep(Next next)
    {
        if (next.Step is null)
        {
            return next.IsFinish ? null : FindFollowingStep();
        }

        AddNewSteps();
        if (!process.Plan.Contains(next.Step))
        {
            throw new InvalidOperationException($"The process has no step '{next.Step}' to go to, or that step is retired.");
        }

        if (process.Undos.Count >= MaxItems)
        {
            throw new PermanentFailureException($"The process has reached the limit of {MaxItems} steps with an undo.");
        }

        return next.Step;
    }

    private string? FindFollowingStep()
    {
        AddNewSteps();
        var remaining = process.Plan.Skip(process.Plan.IndexOf(process.Step!) + 1);
        return remaining.FirstOrDefault(name => definition.Find(name) is not { Options.IsRetired: true });
    }

    /// <summary>Inserts each missing step into the plan, after the step that is declared before it.</summary>
    /// <remarks>Unknown steps stay in the plan. Otherwise, an old instance would pass over the steps of a new release.</remarks>
    private void AddNewSteps()
    {
        var position = 0;
        foreach (var step in definition.Steps)
        {
            var index = process.Plan.IndexOf(step.Name);
            if (index >= 0)
            {
                position = index + 1;
            }
            else if (!step.Options.IsRetired)
            {
                process.Plan.Insert(position, step.Name);
                position++;
            }
        }
    }

    /// <summary>Notes that the current step may have had an effect. An unknown step may have run on another instance.</summary>
    private void RememberUndo(bool hasSucceeded)
    {
        if (process.IsUndoing || process.Step is null)
        {
            return;
        }

        process.Undos.RemoveAll(undo => undo.Visit == process.Visit);
        var step = definition.Find(process.Step);
        if (step is null || (step.HasUndo && (hasSucceeded || !step.IsTransactional)))
        {
            process.Undos.Add(new PendingUndo(process.Step, process.Visit, hasSucceeded));
        }
    }

    private void BeginUndo(string heading, string reason)
    {
        Note($"{heading}: {reason}");
        process.UndoReason = Shorten(reason);
        EnterLastUndo();
    }

    private void Leave()
    {
        if (!process.IsUndoing)
        {
            Enter(FindFollowingStep());
            return;
        }

        process.Undos.RemoveAt(process.Undos.Count - 1);
        EnterLastUndo();
    }

    private void EnterLastUndo()
    {
        if (process.Undos.Count == 0)
        {
            End(ProcessStatus.Undone);
            return;
        }

        Enter(process.Undos[^1].Step);
    }

    private void End(ProcessStatus status)
    {
        Enter(step: null, definition.RetentionPeriod);
        Note($"{status}.");
        process.Status = status;
        process.Undos.Clear();
        process.Signals.Clear();
    }

    private void Enter(string? step, TimeSpan delay = default)
    {
        process.Step = step;
        process.Visit++;
        process.Failures = 0;
        process.MaxAttempts = 0;
        process.Error = null;
        process.AwaitedSignal = null;
        RunAfter(delay);
        if (delay > TimeSpan.Zero)
        {
            process.Status = ProcessStatus.Waiting;
        }
    }

    private void RunAfter(TimeSpan delay)
    {
        process.Status = process.IsUndoing ? ProcessStatus.Undoing : ProcessStatus.Running;
        ContinueAfter(delay);
    }

    private void ContinueAfter(TimeSpan delay)
    {
        process.Tag = ProcessRecord.NewTag();
        process.DueAt = delay > TimeSpan.Zero ? now + delay : null;
    }

    private void Note(string text)
    {
        var entry = new ProcessEntry(now, process.Step, Shorten(text), Activity.Current?.TraceId.ToString());
        process.Timeline = [.. process.Timeline.Append(entry).TakeLast(MaxTimeline)];
    }
}
