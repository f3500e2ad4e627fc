using System.Diagnostics;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>Decides what a process does next. The methods change only the record in memory.</summary>
/// <remarks>
/// A new <see cref="ProcessRecord.Tag"/> requests that the process continues, and makes all earlier requests obsolete. A
/// parameter named <c>cancellation</c> is the reason of a cancellation whose message has not arrived yet, or null.
/// </remarks>
internal sealed class ProcessRules(ProcessDefinition definition, ProcessRecord process, DateTimeOffset now)
{
    // Each commit writes the whole record, so its size is limited.
    private const int MaxTimeline = 50;
    private const int MaxTextLength = 1000;
    private const int MaxUndos = 1000;

    private const int MaxStuckDelaySeconds = 300;

    /// <summary>Refuses to repeat a step in a loop if a later failure could undo more than its author expects.</summary>
    public static void ThrowIfUndoIsUnclear(ProcessRecord process, StepDefinition step)
    {
        if (process.IsUndoing || !step.HasUndo || step.Options.IsPivot)
        {
            return;
        }

        var earlier = process.Undos.FindAll(undo => undo.Visit != process.Visit);
        if (!step.Options.UndoesEachRound && earlier.Exists(undo => undo.Step == step.Name))
        {
            throw Misuse.Create(
                $"A loop repeats the step '{step.Name}', which has an undo. Set IsPivot in its options if each round is final, "
                + "or UndoesEachRound if a failure must undo all rounds.");
        }

        if (earlier.Count >= MaxUndos)
        {
            throw Misuse.Create($"The process has reached the limit of {MaxUndos} steps to undo. Set IsPivot on a step of its loop.");
        }
    }

    public static void ThrowIfStepIsUnknown(ProcessDefinition definition, ProcessRecord process, Next next)
    {
        if (next.Step is { } step && !process.Plan.Contains(step) && definition.Find(step) is not { Options.IsRetired: false })
        {
            throw Misuse.Create($"The process has no step '{step}' to go to, or that step is retired.");
        }
    }

    public void Start(string seed)
    {
        process.Seed = seed;
        process.Visit = ProcessRecord.FirstVisitOf(seed);
        Note("Started.");
        Enter(process.IsUndoing ? null : FindFollowingStep());
    }

    /// <summary>Enters the first step if a service without steps has started the process. Otherwise, ends the process.</summary>
    public void BeginOrEnd()
    {
        if (process.Plan.Count == 0 && !process.IsUndoing && FindFollowingStep() is { } first)
        {
            Enter(first);
            return;
        }

        End();
    }

    public void BeginWait(string signal, DateTimeOffset? deadline)
    {
        process.Status = ProcessStatus.Waiting;
        process.AwaitedSignal = signal;
        process.Error = null;
        process.Deadline = deadline;
        process.DueAt = deadline;
        process.Tag = deadline is null ? null : ProcessRecord.NewTag();
    }

    public void EndWait(StepDefinition wait, bool hasTimedOut, Next next, string? cancellation)
    {
        if (next.FailureReason is { } reason)
        {
            BeginUndo("Failed", reason);
            return;
        }

        Note(hasTimedOut ? "Timed out." : "Done.");
        if (wait.Options.IsPivot && !hasTimedOut)
        {
            process.Undos.Clear();
        }

        Proceed(next, IsLast(next) ? null : cancellation);
    }

    /// <summary>Applies the result of a step that has succeeded.</summary>
    public void EndStep(StepDefinition step, Next next, string? cancellation)
    {
        Note("Done.");
        RememberUndo(hasSucceeded: true);
        if (step.Options.IsPivot)
        {
            process.Undos.Clear();
        }

        // If the last step cannot be taken back, undoing the others would leave half of the work.
        var isFinal = !step.HasUndo || step.Options.IsPivot;
        if (isFinal && IsLast(next))
        {
            process.PostponedCancellation = null;
            cancellation = null;
        }

        Proceed(next, cancellation);
    }

    public void EndUndo()
    {
        Note("Undone.");
        Leave();
    }

    /// <summary>Undoes the process after the last attempt of a step.</summary>
    public void Fail(string heading, string error)
    {
        RememberUndo(hasSucceeded: false);
        BeginUndo(heading, error);
    }

    /// <summary>Applies the result of a step's <c>onFailure</c>.</summary>
    public void Recover(string heading, string error, Next next, string? cancellation)
    {
        RememberUndo(hasSucceeded: false);
        Note($"{heading}: {error}");
        if (next.FailureReason is { } reason)
        {
            BeginUndo("Failed", reason);
            return;
        }

        Proceed(next, cancellation);
    }

    /// <summary>Repeats a step that has asked for it. Only consecutive failures use up the attempts.</summary>
    public void Postpone(TimeSpan delay)
    {
        RememberUndo(hasSucceeded: false);
        process.Failures = 0;
        process.MaxAttempts = 0;
        process.Error = null;
        RunAfter(delay);
    }

    public void RetryAfterFailure(string heading, string error, int maxAttempts, TimeSpan delay)
    {
        RememberUndo(hasSucceeded: false);
        Note($"{heading}: {error}");
        process.Error = Shorten(error);
        process.MaxAttempts = maxAttempts;
        process.Failures++;
        RunAfter(delay);
    }

    /// <summary>Marks an undo as stuck when its regular attempts are used up, and keeps retrying it at a slow rate.</summary>
    public void KeepTryingUndo(string heading, string error, StepOptions options)
    {
        RememberUndo(hasSucceeded: false);
        NoteStuck(heading, error, isRetried: true);
        process.MaxAttempts = options.MaxUndoAttempts;
        ContinueAfter(RetryPolicy.WithJitter(options.MaxRetryDelay));
    }

    public void GetStuck(ProcessObstacle obstacle)
    {
        if (obstacle.MayHaveBegun)
        {
            RememberUndo(hasSucceeded: false);
        }

        NoteStuck("Cannot continue", obstacle.Cause.Message, obstacle.IsRetried);
        if (!obstacle.IsRetried)
        {
            process.Tag = null;
            process.DueAt = null;
            return;
        }

        // The first retries come soon, because another instance can often continue during a rolling update.
        var seconds = Math.Min(Math.Pow(2, process.Obstacles), MaxStuckDelaySeconds);
        process.Obstacles++;
        ContinueAfter(RetryPolicy.WithJitter(TimeSpan.FromSeconds(seconds)));
    }

    /// <summary>Stops the process. It keeps its tag, so a requeued dead letter continues it.</summary>
    public void NoteDeadLetter(string reason)
    {
        if (process.Status is null || process.HasEnded)
        {
            return;
        }

        RememberUndo(hasSucceeded: false);
        NoteStuck("The step became a dead letter", reason, isRetried: false);
        process.DueAt = null;
    }

    /// <summary>Notes a signal that the process now keeps, and wakes the process if it waits for that signal.</summary>
    public void Receive(KeptSignal signal)
    {
        var isAwaited = process.Status == ProcessStatus.Waiting && process.AwaitedSignal == signal.Payload.Type;
        if (isAwaited && signal.ArrivedAt > process.Deadline)
        {
            // The timer of the deadline is due, and follows.
            Note($"Received the signal '{signal.Payload.Type}' after the deadline.");
            return;
        }

        Note($"Received the signal '{signal.Payload.Type}'.");
        if (process.Status is null)
        {
            ContinueAfter(definition.RetentionPeriod);
        }
        else if (isAwaited)
        {
            RunAfter(TimeSpan.Zero);
        }
    }

    public void Cancel(string reason)
    {
        if (process.IsUndoing)
        {
            // Usually, the commit of a step has already found this cancellation.
            return;
        }

        if (process.Status is null)
        {
            Note($"Cancelled before the start: {reason}");
            process.UndoReason = Shorten(reason);
            ContinueAfter(definition.RetentionPeriod);
            return;
        }

        var awaitsOnEnd = process is { Step: null, Plan.Count: > 0, Status: not ProcessStatus.Waiting };
        if (process.HasEnded || awaitsOnEnd)
        {
            Note($"A cancellation came too late: {reason}");
            return;
        }

        BeginUndo("Cancelled", reason);
    }

    /// <summary>Cancels the process when it leaves its step, because the undo needs a result that is still in an inbox.</summary>
    public void PostponeCancellation(string reason)
    {
        Note($"A cancellation waits for the result that the step has committed in SQL: {reason}");
        process.PostponedCancellation ??= Shorten(reason);
    }

    /// <summary>Skips a step that has succeeded in another release.</summary>
    public void SkipAfterSuccess()
    {
        RememberUndo(hasSucceeded: true);
        Skip();
    }

    public void Retry()
    {
        // Before its deadline, a wait would take the new delivery for its timeout.
        var isOverdue = process.Deadline <= now;
        if (process is { Status: ProcessStatus.Waiting, AwaitedSignal: not null } && !isOverdue)
        {
            return;
        }

        if (process.Status == ProcessStatus.Stuck)
        {
            process.Failures = 0;
            process.Obstacles = 0;
        }

        Note("An operator has requested a retry.");
        RunAfter(TimeSpan.Zero);
    }

    public void Skip()
    {
        if (process.Step is null)
        {
            return;
        }

        Note(process.IsUndoing ? "An operator has skipped the undo." : "An operator has skipped the step.");
        process.Skipped++;
        Leave();
    }

    public void Note(string text)
    {
        var entry = new ProcessEntry(now, process.Step, Shorten(text), Activity.Current?.TraceId.ToString());
        process.Timeline.Add(entry);
        if (process.Timeline.Count > MaxTimeline)
        {
            process.Timeline.RemoveAt(0);
        }
    }

    private static string Shorten(string text) => text[..Math.Min(text.Length, MaxTextLength)];

    private void NoteStuck(string heading, string error, bool isRetried)
    {
        // The slow retries must not push the history out of the timeline.
        if (process.Status != ProcessStatus.Stuck || !isRetried)
        {
            Note($"{heading}: {error}");
            Note(isRetried ? "Stuck. The process keeps trying at a slow rate." : "Stuck. An operator must retry, skip or cancel.");
        }

        process.Status = ProcessStatus.Stuck;
        process.Error = Shorten(error);
    }

    private bool IsLast(Next next) => next.Delay <= TimeSpan.Zero && ChooseStep(next) is null;

    private void Proceed(Next next, string? cancellation)
    {
        // A wait has no side effects, so it may still take the signals that have arrived before the cancellation.
        var following = ChooseStep(next);
        if (cancellation is not null && definition.Find(following) is not WaitDefinition)
        {
            BeginUndo("Cancelled", cancellation);
            return;
        }

        Enter(following, next.Delay);
    }

    private string? ChooseStep(Next next)
    {
        if (next.Step is null)
        {
            return next.IsFinish ? null : FindFollowingStep();
        }

        ThrowIfStepIsUnknown(definition, process, next);
        AddNewSteps();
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
        process.HasBegun = true;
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

        // A release may have made a step a pivot after it has succeeded.
        var pivot = process.Undos.FindLastIndex(undo => undo.HasSucceeded && definition.Find(undo.Step) is { Options.IsPivot: true });
        process.Undos.RemoveRange(0, pivot + 1);
        Enter(process.Undos.LastOrDefault()?.Step);
    }

    private void Leave()
    {
        if (!process.IsUndoing)
        {
            Enter(FindFollowingStep());
            return;
        }

        process.Undos.RemoveAt(process.Undos.Count - 1);
        Enter(process.Undos.LastOrDefault()?.Step);
    }

    /// <summary>Moves to a step, or to the end if the step is null.</summary>
    private void Enter(string? step, TimeSpan delay = default)
    {
        if (process is { PostponedCancellation: { } reason, IsUndoing: false })
        {
            BeginUndo("Cancelled", reason);
            return;
        }

        // The hook gets a commit of its own, so that its exception cannot discard the result of the last step.
        var endsNow = step is null && delay <= TimeSpan.Zero && definition is { OnEnd: null, Steps.Count: > 0 };
        if (endsNow)
        {
            End();
            return;
        }

        MoveTo(step);
        RunAfter(delay);
        if (delay > TimeSpan.Zero)
        {
            process.Status = ProcessStatus.Waiting;
        }
    }

    private void End()
    {
        MoveTo(step: null);
        process.Status = process.IsUndoing ? ProcessStatus.Undone : ProcessStatus.Completed;
        process.Plan.Clear();
        process.Undos.Clear();
        var unconsumed = process.Signals.Values.Sum(range => range.Count);
        Note(unconsumed == 0 ? $"{process.Status}." : $"{process.Status}. Unconsumed signals are discarded: {unconsumed}.");
        ContinueAfter(definition.RetentionPeriod);
    }

    private void MoveTo(string? step)
    {
        process.Step = step;
        process.Visit++;
        process.HasBegun = false;
        process.Failures = 0;
        process.MaxAttempts = 0;
        process.Obstacles = 0;
        process.Error = null;
        process.AwaitedSignal = null;
        process.Deadline = null;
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
}
