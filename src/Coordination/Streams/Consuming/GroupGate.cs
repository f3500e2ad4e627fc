using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Runs a <see cref="StreamConsumer"/> while its group is not paused.</summary>
/// <remarks>
/// A pause stops the consumer as a shutdown would. It therefore covers every source of entries: reads, retries and takeovers. Scheduled
/// events are still appended, because other groups need them too.
/// </remarks>
internal sealed class GroupGate(GroupContext group, Func<GroupContext, EventProcessor> createProcessor)
{
    private const string Work = "read its state";

    private static readonly TimeSpan s_pollInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_retryPause = TimeSpan.FromMilliseconds(500);

    private readonly WakeUps _wakeUps = new(group);
    private readonly string _key = StreamKeys.StateOf(group.Stream, group.Options.Group);

    public async Task RunAsync(CancellationToken stopping)
    {
        StreamMetrics.Begin(group.Tags);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        var sampling = group.RepeatAsync("measure its lag",
            () => StreamMetrics.SampleAsync(group.Deployment, group.Part, group.Options.Group, ending.Token), ending.Token, alsoInStandby: true);
        var background = Task.WhenAll(sampling, _wakeUps.RunAsync(ending.Token), new DueEvents(group, _wakeUps).RunAsync(ending.Token));
        try
        {
            while (group.Fence is not { IsLost: true } && await WaitForChangeAsync(isOpen: false, stopping).ConfigureAwait(false))
            {
                using var closing = CancellationTokenSource.CreateLinkedTokenSource(stopping);
                var changed = WaitForChangeAsync(isOpen: true, closing.Token);
                var consuming = new StreamConsumer(group, createProcessor(group), _wakeUps).RunAsync(closing.Token);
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

    /// <summary>Waits until the gate must open or close. Returns false if the token was cancelled first.</summary>
    private async Task<bool> WaitForChangeAsync(bool isOpen, CancellationToken cancellationToken)
    {
        while (!cancellationToken.IsCancellationRequested)
        {
            var (announced, sleep) = (_wakeUps.Next(WakeUps.State), s_pollInterval);
            try
            {
                await group.Primary.WaitUntilActiveAsync(cancellationToken).ConfigureAwait(false);
                var isPaused = (bool)await group.Deployment.RunAsync(
                    _key, database => database.HashGetAsync(_key, "paused", CommandFlags.DemandMaster), repeatable: true, cancellationToken)
                        .ConfigureAwait(false);
                group.Clear(Work);
                if (isPaused == isOpen)
                {
                    group.Logger.Log(isOpen ? LogLevel.Information : LogLevel.Debug, "Group {Group} of {Stream} is now {State}.",
                        group.Options.Group, group.Stream, isPaused ? "paused" : "running");
                    return true;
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
        return false;
    }
}
