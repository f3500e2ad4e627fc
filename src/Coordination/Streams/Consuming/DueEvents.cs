using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Appends scheduled events to their stream when they are due. All consumers of the stream do this, so the schedule continues if one of
/// them crashes. A single script appends an event and removes it from the schedule, so each event is appended only once.
/// </summary>
internal sealed class DueEvents(GroupContext group, WakeUps wakeUps)
{
    private const string Work = "append due events";

    // A pub/sub message announces each new event that is due before all others. If the message is lost, the event is
    // appended up to 5 s late.
    private static readonly TimeSpan s_maxSleep = TimeSpan.FromSeconds(5);

    private static readonly RedisScript s_appendDue = RedisScript.Load<DueEvents>("append-due", repeatable: true);

    private readonly RedisKey[] _keys = [group.Stream, .. StreamKeys.ScheduleOf(group.Stream)];

    public async Task RunAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            var announced = wakeUps.Next(WakeUps.Schedule);
            var sleep = s_maxSleep;
            try
            {
                sleep = await AppendAsync(stopping).ConfigureAwait(false);
                group.Clear(Work);

                // Each group gets here when an event is due, even if another group has appended the event.
                wakeUps.Wake(WakeUps.Entries);
            }
            catch (Exception) when (stopping.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e)
            {
                group.Report(Work, e);
            }

            await group.SleepAsync(announced, sleep, stopping).ConfigureAwait(false);
        }
    }

    /// <summary>Appends the events that are due, and returns the time until the next call.</summary>
    private async Task<TimeSpan> AppendAsync(CancellationToken stopping)
    {
        await group.Primary.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
        var untilNext = (long)await group.Deployment.EvaluateAsync(s_appendDue, _keys, [], stopping)
            .ConfigureAwait(false);
        var isSoon = untilNext >= 0 && untilNext <= s_maxSleep.TotalMilliseconds;
        return isSoon ? TimeSpan.FromMilliseconds(untilNext) : s_maxSleep;
    }
}
