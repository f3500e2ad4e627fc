using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination.Tests.Support.Queue;

/// <summary>Specifies a bug that a test adds to the queue, to prove that the model finds it.</summary>
public enum PlantedFault
{
    None,
    AcknowledgesUnreadableEvents,
    ReversesRuns,
}

/// <summary>Stands between a consumer and its queue, and loses or delays calls and replies.</summary>
internal sealed class FaultyQueue(IEventQueue queue, GroupContext group, PlantedFault planted, int seed) : IEventQueue
{
    private readonly Random _random = new(seed);

    /// <summary>Gets or sets whether no call reaches the queue, as after a crash or in an outage.</summary>
    public bool IsCutOff { get; set; }

    /// <summary>Gets or sets a task for which each reply waits, as in a stalled process.</summary>
    public Task Stall { get; set; } = Task.CompletedTask;

    public Task CreateAsync(CancellationToken cancellationToken) => queue.CreateAsync(cancellationToken);

    public Task WatchAsync(Action<int> wake, CancellationToken stopped) => queue.WatchAsync(wake, stopped);

    public async Task<ExchangeReply> ExchangeAsync(ExchangeRequest request, CancellationToken cancellationToken)
    {
        var luck = _random.Next(25);
        if (IsCutOff || luck == 0)
        {
            throw new IOException("The call was lost.");
        }

        // An early report of a reversed run would return an event while a later one with its ordering key still runs. No real consumer
        // does that. It can leave events stuck, and the test would then end before it checks the order.
        var reports = request.Reports.Where(report => report.IsFinal || planted != PlantedFault.ReversesRuns);
        var reply = await queue.ExchangeAsync(request with { Reports = [.. reports.Select(Plant)] }, cancellationToken);
        if (luck == 1)
        {
            reply.Runs.ToList().ForEach(run => run.Permit?.Dispose());
            throw new IOException("The reply was lost.");
        }

        await Stall;
        return reply with { Runs = [.. reply.Runs.Select(Plant)] };
    }

    private RunReport Plant(RunReport report)
    {
        if (planted == PlantedFault.ReversesRuns)
        {
            return report with { Run = Plant(report.Run), Decisions = [.. Enumerable.Reverse(report.Decisions)] };
        }
        if (planted != PlantedFault.AcknowledgesUnreadableEvents)
        {
            return report;
        }
        var skipped = new DeliveryDecision(EntryOutcome.Skipped);
        return report with { Decisions = [.. report.Decisions.Select(d => d.Outcome == EntryOutcome.Unreadable ? skipped : d)] };
    }

    private EventRun Plant(EventRun run)
        => planted == PlantedFault.ReversesRuns ? new EventRun(group, run.Part, run.Id, run.Generation, [.. run.Events.Reverse()]) : run;
}
