using System.Globalization;
using AspireRedis.Coordination;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>
/// Simulates sending an email for each event by creating a file. Unlike a change in Redis, creating a file and acknowledging the event
/// cannot be one atomic step.
/// </summary>
internal sealed class MailHandler(RedisDeployment deployment, string folder, PlannedCrash crash) : IEventHandler<WorkItem>
{
    public async Task HandleAsync(WorkItem message, EventContext context, CancellationToken cancellationToken)
    {
        crash.Reached(CrashPoint.InHandler);
        // Thanks to the random part, a repeated email creates a second file, which the test can count.
        var name = string.Create(CultureInfo.InvariantCulture, $"{message.Number} {context.EventId} {Guid.NewGuid():N}");
        await File.WriteAllBytesAsync(Path.Combine(folder, name), [], cancellationToken);
        crash.Reached(CrashPoint.AfterEffect);
        crash.AfterAcknowledgementOf(context, deployment);
    }
}
