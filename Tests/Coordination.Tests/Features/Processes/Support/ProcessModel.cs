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
    Never,
}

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
    public static readonly string[] CommonSteps = ["flight", "hotel", "payment", "mail", "wait"];

    private readonly Dictionary<string, Behaviour> _runs = order.ToDictionary(step => step, _ => Choose(random, 6));
    private readonly Dictionary<string, Behaviour> _undos = order.ToDictionary(step => step, _ => Choose(random, 3));

    public string Id => id;

    public SignalTime SignalTime { get; } = (SignalTime)(random.Next(5) / 2);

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
        var planned = order.SelectMany(step => Enumerable.Repeat(step, RunOf(step) == Behaviour.Repeats ? 2 : 1)).ToList();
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

        var byFailure = visits.Where(visit => !isCompleted && visit.Step != "mail").Reverse()
            .ToLookup(visit => UndoOf(visit.Step) == Behaviour.ThrowsAlways);
        var areUndosRight = byFailure[false].Select(visit => visit.Key).SequenceEqual(journal?.Keys ?? [])
            && byFailure[true].Select(visit => visit.Step).SequenceEqual(StuckAt);
        return areUndosRight ? null : "Wrong undos";
    }

    private static Behaviour Choose(Random random, int kinds) => random.Next(2) == 0 ? Behaviour.Succeeds : (Behaviour)random.Next(kinds);

    private bool MustFail(string step)
        => step == "wait" ? SignalTime == SignalTime.Never : RunOf(step) is Behaviour.ThrowsAlways or Behaviour.Fails;
}
