using System.Collections.Concurrent;

namespace AspireRedis.Coordination.Tests.Support.Processes;

internal enum Behaviour
{
    Succeeds,
    ThrowsOnce,
    ThrowsAlways,
    Fails,
    Repeats,
    Delays,
}

internal enum SignalTime
{
    BeforeStart,
    Later,
    AfterDeadline,
    Never,
}

/// <summary>One of the signals that a process collects.</summary>
internal sealed record Vote(int Number, int Count);

/// <summary>The idempotency keys of the undos that have committed, in order.</summary>
internal sealed record UndoJournal(string[] Keys);

/// <summary>Chooses what happens to one process, and checks its end.</summary>
/// <remarks>
/// Each release has the <see cref="CommonSteps"/> in an order of its own. It also adds a step, and retires an earlier
/// added one. Timing determines whether a process runs the added steps.
/// The model therefore checks only that they succeed at most once and are undone correctly.
/// </remarks>
internal sealed class ProcessModel(string id, string[] order, Random random)
{
    public const string Pivot = "ship";

    /// <summary>The text that the wait adds to the state if a signal is missing or repeated.</summary>
    public const string Disorder = "disorder";

    public static readonly string[] CommonSteps = ["flight", "hotel", "payment", Pivot, "mail", "wait"];

    private readonly Dictionary<string, Behaviour> _runs = order.ToDictionary(step => step, _ => Choose(random, 6));
    private readonly Dictionary<string, Behaviour> _undos = order.ToDictionary(step => step, _ => Choose(random, 3));

    public string Id => id;

    public SignalTime SignalTime { get; } = random.Next(2) == 0 ? SignalTime.BeforeStart : (SignalTime)random.Next(4);

    /// <summary>Gets the number of signals that the wait collects. Some processes need more than one turn for them.</summary>
    public int Signals { get; } = random.Next(4) == 0 ? random.Next(2, 30) : 1;

    /// <summary>Gets the number of times that a step with <see cref="Behaviour.Repeats"/> runs.</summary>
    public int Rounds { get; } = random.Next(4) == 0 ? 22 : 2;

    public bool IsCancelled { get; } = random.Next(5) == 0;

    public ConcurrentQueue<(string Step, string Key)> Calls { get; } = [];

    public List<string> StuckAt { get; } = [];

    public Behaviour RunOf(string step) => step == "wait" ? Behaviour.Succeeds : _runs.GetValueOrDefault(step);

    public Behaviour UndoOf(string step) => _undos.GetValueOrDefault(step);

    /// <summary>Returns a description of what is wrong; null if the process has ended as it must.</summary>
    public string? Check(ProcessInfo<Trip> end, UndoJournal? journal)
    {
        var all = end.State.Done.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        var done = all.Where(CommonSteps.Contains).ToList();
        var planned = order.SelectMany(step => Enumerable.Repeat(step, VisitsOf(step))).ToList();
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
        var mayTimeOut = stoppedAt == "wait" && SignalTime == SignalTime.Later;
        var mayBeUndone = IsCancelled || mayTimeOut || (stoppedAt is not null && MustFail(stoppedAt));
        var isCompleted = end.Status == ProcessStatus.Completed;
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

        var lastPivot = visits.Where(visit => visit.Step == Pivot).Take(done.Count(step => step == Pivot)).LastOrDefault();
        var afterPivot = visits.Skip(visits.IndexOf(lastPivot) + 1);
        var byFailure = afterPivot.Where(visit => !isCompleted && visit.Step != "mail").Reverse()
            .ToLookup(visit => UndoOf(visit.Step) == Behaviour.ThrowsAlways);

        // After a crash, an instance that lacks a step must assume that it has begun. A cancellation then undoes it.
        var undone = journal?.Keys ?? [];
        if (IsCancelled && undone is [var first, .. var rest] && !visits.Exists(visit => visit.Key == first))
        {
            undone = rest;
        }

        var areUndosRight = byFailure[false].Select(visit => visit.Key).SequenceEqual(undone)
            && byFailure[true].Select(visit => visit.Step).SequenceEqual(StuckAt);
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

    private static Behaviour Choose(Random random, int kinds) => random.Next(2) == 0 ? Behaviour.Succeeds : (Behaviour)random.Next(kinds);

    private bool MustFail(string step)
        => step == "wait" ? SignalTime >= SignalTime.AfterDeadline : RunOf(step) is Behaviour.ThrowsAlways or Behaviour.Fails;
}
