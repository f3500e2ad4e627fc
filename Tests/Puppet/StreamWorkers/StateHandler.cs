using AspireRedis.Coordination;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>Counts each event in Redis, in the final commit.</summary>
internal sealed class StateHandler(RedisDeployment deployment, PlannedCrash crash) : IEventHandler<WorkItem>
{
    public async Task HandleAsync(WorkItem message, EventContext context, CancellationToken cancellationToken)
    {
        crash.Reached(CrashPoint.InHandler);
        var id = WorkCount.IdOf(context.Stream, message.Number);
        await context.CommitAsync(
            async tx => tx.Set(id, new WorkCount(((await tx.GetAsync<WorkCount>(id))?.Value ?? 0) + 1)), cancellationToken);
        crash.Reached(CrashPoint.AfterEffect);
        crash.AfterAcknowledgementOf(context, deployment);
    }
}
