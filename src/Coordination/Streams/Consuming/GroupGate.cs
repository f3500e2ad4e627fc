using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Runs a <see cref="StreamConsumer"/> while its group is not paused, and replaces it after a restart.</summary>
/// <remarks>
/// A pause stops the consumer as a shutdown would. It therefore covers every source of entries: reads, retries and takeovers. Scheduled
/// events are still appended, because other groups need them too.
/// </remarks>
internal sealed class GroupGate(GroupContext group, Func<GroupContext, EventProcessor> createProcessor)
{
    private const string Work = "read its state";

    private static readonly TimeSpan s_pollInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_retryPause = TimeSpan.FromMilliseconds(500);
    private static readonly RedisValue[] s_fields = ["paused", "epoch"];

    private readonly WakeUps _wakeUps = new(group);
    private readonly string _key = StreamKeys.StateOf(group.Stream, group.Options.Group);

    public async Task RunAsync(CancellationToken stopping)
    {
        StreamMetrics.Begin(group.Tags);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        var sampling = group.RepeatAsync("measure its lag",
            () => StreamMetrics.SampleAsync(group.Deployment, group.Part, group.Options.Group, ending.Token),
            ending.Token, alsoInStandby: true);
        var background = Task.WhenAll(sampling, _wakeUps.RunAsync(ending.Token), new DueEvents(group, _wakeUps).RunAsync(ending.Token));
        try
        {
            while (group.Fence is not { IsLost: true } && await WaitForChangeAsync(null, stopping).ConfigureAwait(false) is { } epoch)
            {
                using var closing = CancellationTokenSource.CreateLinkedTokenSource(stopping);
                var (open, changed) = (group with { Epoch = epoch }, WaitForChangeAsync(epoch, closing.Token));
                var consuming = new StreamConsumer(open, createProcessor(open), _wakeUps).RunAsync(closing.Token);
                await Task.WhenAny(changed, consuming).ConfigureAwait(false);
                await closing.CancelAsync().ConfigureAwait(false);
                await Task.WhenAll(changed, consuming).ConfigureAwait(false);
            }
        }
        finally
        {
            await ending.CancelAsync().ConfigureAwait(false);
            await background.ConfigureAwait(false);
            group.Failures.Clear(group.Part);
            StreamMetrics.Forget(group.Part, group.Options.Group);
        }
    }

    /// <summary>Waits until another epoch must run, and returns it. Null stands for none: a pause, or a cancellation.</summary>
    private async Task<long?> WaitForChangeAsync(long? running, CancellationToken cancellationToken)
    {
        while (!cancellationToken.IsCancellationRequested)
        {
            var (announced, sleep) = (_wakeUps.Next(WakeUps.State), s_pollInterval);
            try
            {
                await group.Primary.WaitUntilActiveAsync(cancellationToken).ConfigureAwait(false);
                var state = await group.Deployment.RunAsync(
                    _key, database => database.HashGetAsync(_key, s_fields, CommandFlags.DemandMaster), repeatable: true, cancellationToken)
                    .ConfigureAwait(false);
                group.Clear(Work);
                if ((state[0].IsNull ? (long)state[1] : (long?)null) is var wanted && wanted != running)
                {
                    group.Logger.Log(running is null ? LogLevel.Debug : LogLevel.Information, "Group {Group} of {Stream} was {Change}.",
                        group.Options.Group, group.Stream, running is null ? "started" : wanted is null ? "paused" : "restarted");
                    return wanted;
                }
            }
            catch (Exception e) when (!cancellationToken.IsCancellationRequested)
            {
                group.Report(Work, e);
                sleep = s_retryPause;
            }
            catch (Exception)
            {
                break;
            }
            await announced.WaitAsync(sleep, group.Clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        return null;
    }
}
