using System.Diagnostics;
using AspireRedis.Coordination;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>Kills the current process with SIGKILL when it reaches a given point for the nth time.</summary>
internal sealed class PlannedCrash(CrashPoint point, int nth)
{
    private int _times;

    public bool IsPlannedAt(CrashPoint here) => here == point;

    public void Reached(CrashPoint here)
    {
        if (here == point && Interlocked.Increment(ref _times) == nth)
        {
            Process.GetCurrentProcess().Kill();
            // SIGKILL may take effect slightly later. This thread must not continue until then.
            Thread.Sleep(Timeout.Infinite);
        }
    }

    /// <summary>Watches for the acknowledgement in the background, because it follows the handler's return.</summary>
    public void AfterAcknowledgementOf(EventContext context, RedisDeployment deployment)
    {
        if (IsPlannedAt(CrashPoint.AfterAcknowledgement))
        {
            _ = CrashOnceAcknowledgedAsync(context, deployment);
        }
    }

    private async Task CrashOnceAcknowledgedAsync(EventContext context, RedisDeployment deployment)
    {
        while ((await deployment.Database.StreamPendingMessagesAsync(context.Stream, context.Group, 1, default, context.EntryId,
            context.EntryId)).Length > 0)
        {
            await Task.Delay(5);
        }
        Reached(CrashPoint.AfterAcknowledgement);
    }
}
