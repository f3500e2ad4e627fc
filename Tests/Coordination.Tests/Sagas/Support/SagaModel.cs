using System.Collections.Concurrent;

namespace AspireRedis.Coordination.Tests.Support.Sagas;

internal enum Behaviour
{
    Succeeds,
    LosesOneReply,
    LosesAllReplies,
    Fails,
    Repeats,
    Delays,

    /// <summary>The step loses more replies than it has regular attempts, and then succeeds.</summary>
    AnswersLate,
}

internal enum SignalTime
{
    BeforeStart,
    Later,
    AfterDeadline,
    Never,
}

/// <summary>One of the signals that a saga collects.</summary>
[RedisName("vote")]
internal sealed record Vote(int Number, int Count);

/// <summary>The idempotency keys of the undos that have committed, in order.</summary>
[RedisName("undo-journal")]
internal sealed record UndoJournal(string[] Keys);

/// <summary>Chooses what happens to one saga, and checks its end.</summary>
/// <remarks>
/// Each release has the <see cref="CommonSteps"/> in an order of its own. It also adds a step, and retires an earlier
/// added one. Timing determines whether a saga runs the added steps.
/// The model therefore checks only that they succeed at most once and are undone correctly.
/// </remarks>
internal sealed class SagaModel(string id, string[] order, bool hasPivotUndo, Random random)
{
    public const string Pivot = "ship";

    /// <summary>The first step of each release. It repeats itself in new rounds.</summary>
    public const string Rent = "rent";

    /// <summary>The <see cref="CancelledAt"/> of a saga that is cancelled by its watcher, at a time that no step controls.</summary>
    public const int AnyTime = -1;

    /// <summary>The text that the wait adds to the state if a signal is missing or repeated.</summary>
    public const string Disorder = "disorder";

    private const char MarkSeparator = '>';

    public static readonly string[] CommonSteps = ["flight", "hotel", Rent, Pivot, "mail", "wait"];

    private readonly Dictionary<string, Behaviour> _runs = order.ToDictionary(step => step, _ => Choose(random, 6));
    private readonly Dictionary<string, Behaviour> _undos = order.ToDictionary(step => step, _ => Choose(random, 3));
    private int _callCount;

    public string Id => id;

    public SignalTime SignalTime { get; } = random.Next(2) == 0 ? SignalTime.BeforeStart : (SignalTime)random.Next(4);

    /// <summary>Gets the number of signals that the wait collects. Some sagas need more than one turn for them.</summary>
    public int Signals { get; } = random.Next(4) == 0 ? random.Next(2, 30) : 1;

    /// <summary>Gets the number of times that a step with <see cref="Behaviour.Repeats"/> runs.</summary>
    public int Rounds { get; } = random.Next(4) == 0 ? 22 : 2;

    /// <summary>Gets the number of the call during which the customer cancels; 0 for the start, and null for never.</summary>
    public int? CancelledAt { get; } = random.Next(2) == 0 ? random.Next(AnyTime, 10) : null;

    /// <summary>Gets the number of the call during which the group is paused. Most sagas make fewer calls.</summary>
    public int PausedAt { get; } = random.Next(1, 40);

    public bool IsCancelled { get; set; }

    public bool IsAborted { get; set; }

    public EffectLedger Ledger { get; } = new();

    public ConcurrentQueue<(string Step, string Key)> Calls { get; } = [];

    /// <summary>Gets the idempotency keys of the undos that the operator has skipped.</summary>
    public List<string> SkippedUndos { get; } = [];

    /// <summary>Returns the text with which a new round notes the order of its steps in the state.</summary>
    public static string MarkOf(string[] steps) => string.Join(MarkSeparator, steps.Intersect(CommonSteps));

    /// <summary>Returns the number of a new call of a step or an undo.</summary>
    public int CountCall() => Interlocked.Increment(ref _callCount);

    public Behaviour RunOf(string step) => (step, _runs.GetValueOrDefault(step)) switch
    {
        ("wait", _) => Behaviour.Succeeds,
        (Pivot, Behaviour.Repeats) => Behaviour.LosesOneReply,
        (Pivot, Behaviour.LosesAllReplies) when !hasPivotUndo => Behaviour.AnswersLate,
        (Rent, Behaviour.Succeeds) => Behaviour.Repeats,
        (_, var chosen) => chosen,
    };

    public Behaviour UndoOf(string step) => _undos.GetValueOrDefault(step);

    /// <summary>Returns a description of what is wrong; null if the saga has ended as it must.</summary>
    public string? Check(SagaInfo<Trip> end, UndoJournal? journal)
    {
        var words = end.State.Done.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        var all = words.Where(word => !IsMark(word)).ToArray();
        var lastOrder = words.LastOrDefault(IsMark)?.Split(MarkSeparator) ?? order;
        var done = all.Where(CommonSteps.Contains).ToList();
        var planned = lastOrder.SelectMany(step => Enumerable.Repeat(step, VisitsOf(step))).ToList();
        if (all.Contains(Disorder))
        {
            return "Wrong signals";
        }

        var possible = planned.TakeWhile(step => !MustFail(step));
        if (!possible.Take(done.Count).SequenceEqual(done) || all.Except(CommonSteps).Count() != all.Length - done.Count)
        {
            return "Wrong steps";
        }

        var stoppedAt = planned.ElementAtOrDefault(done.Count);
        if (CheckLedger(end, all, stoppedAt) is { } violation)
        {
            return violation;
        }

        var mayTimeOut = stoppedAt == "wait" && SignalTime == SignalTime.Later;
        var mayBeUndone = IsCancelled || IsAborted || mayTimeOut || (stoppedAt is not null && MustFail(stoppedAt));
        var isCompleted = end.Status == SagaStatus.Completed;
        if (isCompleted ? stoppedAt is not null : !mayBeUndone)
        {
            return "Wrong status";
        }

        var visits = Calls.Distinct().ToList();
        var unfinished = visits.Count - all.Count(step => step != "wait");
        if (unfinished < 0 || unfinished > (isCompleted ? 0 : 1))
        {
            return "Wrong number of idempotency keys";
        }

        var final = CountFinal([.. all.Where(step => step != "wait")]);
        var byFailure = visits.Skip(final).Where(visit => !isCompleted && HasUndo(visit.Step)).Reverse()
            .ToLookup(visit => UndoOf(visit.Step) == Behaviour.LosesAllReplies, visit => visit.Key);

        // After a crash, an instance must assume that the current step has begun, and undoes it first.
        var undone = journal?.Keys ?? [];
        var uncalled = undone.Take(1).Concat(SkippedUndos.Take(1)).Except(visits.Select(visit => visit.Key));
        var assumed = IsCancelled || IsAborted ? uncalled.FirstOrDefault() : null;
        var areUndosRight = byFailure[false].SequenceEqual(undone.Where(key => key != assumed))
            && byFailure[true].SequenceEqual(SkippedUndos.Where(key => key != assumed));
        return areUndosRight ? null : "Wrong undos";
    }

    public int VisitsOf(string step)
    {
        if (step == "wait")
        {
            return Signals;
        }

        return RunOf(step) == Behaviour.Repeats ? Rounds : 1;
    }

    private static bool IsMark(string word) => word.Contains(MarkSeparator, StringComparison.Ordinal);

    private static Behaviour Choose(Random random, int kinds) => random.Next(2) == 0 ? Behaviour.Succeeds : (Behaviour)random.Next(kinds);

    /// <summary>Checks that the saga has done all of its work, or has kept only what its declaration allows.</summary>
    private string? CheckLedger(SagaInfo end, string[] succeeded, string? stoppedAt)
    {
        var isCompleted = end.Status == SagaStatus.Completed;
        var final = CountFinal(succeeded);
        var allowed = succeeded.Take(isCompleted ? succeeded.Length : final).ToList();
        if (!Ledger.Remaining.Where(IsChecked).Order().SequenceEqual(allowed.Where(IsChecked).Order()))
        {
            return $"Wrong effects ({string.Join(' ', Ledger.Remaining)})";
        }

        if (isCompleted)
        {
            return null;
        }

        if (final > 0 && succeeded[final - 1] == Pivot && !IsAborted)
        {
            return "Unfinished work after the pivot";
        }

        var expected = allowed.Count > 0 ? SagaStatus.Stopped : SagaStatus.Undone;
        return end.Status == expected ? null : "Wrong report of the kept work";

        // A wait has no effect, and the declaration allows a mail to stay.
        bool IsChecked(string step) => step != "wait" && (isCompleted || step != "mail");
    }

    /// <summary>Returns the number of successful steps up to the pivot or the last new round, whichever is later.</summary>
    private int CountFinal(string[] succeeded)
    {
        var roundEnds = succeeded.Index().Where(step => step.Item == Rent).Select(step => step.Index).Take(VisitsOf(Rent) - 1);
        return roundEnds.Append(Array.IndexOf(succeeded, Pivot)).Max() + 1;
    }

    private bool HasUndo(string step) => step != "mail" && (step != Pivot || hasPivotUndo);

    private bool MustFail(string step)
        => step == "wait" ? SignalTime >= SignalTime.AfterDeadline : RunOf(step) is Behaviour.LosesAllReplies or Behaviour.Fails;
}
