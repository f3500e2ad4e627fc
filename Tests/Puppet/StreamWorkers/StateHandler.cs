using AspireRedis.Coordination;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>Counts each event in Redis, in a transaction.</summary>
internal sealed class StateHandler(IRedisStore store, PlannedCrash crash) : IEventHandler<WorkItem>
{
    public Task HandleAsync(WorkItem message, EventContext context, CancellationToken cancellationToken)
    {
        crash.Reached(CrashPoint.InHandler);
        var id = WorkCount.IdOf(context.Stream, message.Number);
        var counting = store.TransactAsync(
            async tx => tx.Set(id, new WorkCount(((await tx.GetAsync<WorkCount>(id))?.Value ?? 0) + 1)), cancellationToken);
        // The commit acknowledges the event only if the handler returns the transaction's own task.
        if (crash.IsPlannedAt(CrashPoint.AfterEffect))
        {
            return CrashAfterAsync(counting, CrashPoint.AfterEffect);
        }
        _ = CrashAfterAsync(counting, CrashPoint.AfterAcknowledgement);
        return counting;
    }

    private async Task CrashAfterAsync(Task counting, CrashPoint point)
    {
        await counting;
        crash.Reached(point);
    }
}
