using System.Globalization;
using AspireRedis.Coordination;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>
/// Simulates sending an email for each event by creating a file. Unlike a change in Redis, creating a file and acknowledging the event
/// cannot be one atomic step.
/// </summary>
internal sealed class MailHandler(RedisDeployment deployment, string folder, PlannedCrash crash) : IStreamHandler<WorkItem>
{
    public async Task<HandlerResult> HandleAsync(StreamMessage<WorkItem> message, CancellationToken cancellationToken)
    {
        crash.Reached(CrashPoint.InHandler);
        // Thanks to the random part, a repeated email creates a second file, which the test can count.
        var name = string.Create(CultureInfo.InvariantCulture, $"{message.Value.Number} {message.EventId} {Guid.NewGuid():N}");
        await File.WriteAllBytesAsync(Path.Combine(folder, name), [], cancellationToken);
        crash.Reached(CrashPoint.AfterEffect);
        if (crash.IsPlannedAt(CrashPoint.AfterAcknowledgement))
        {
            // Not awaited, because the library acknowledges the event only after this method has returned.
            _ = CrashOnceAcknowledgedAsync(message);
        }
        return HandlerResult.Handled;
    }

    private async Task CrashOnceAcknowledgedAsync(StreamMessage<WorkItem> message)
    {
        while ((await deployment.Database.StreamPendingMessagesAsync(message.Topic.Key, message.Group, 1, default, message.EntryId,
            message.EntryId)).Length > 0)
        {
            await Task.Delay(5);
        }
        crash.Reached(CrashPoint.AfterAcknowledgement);
    }
}
