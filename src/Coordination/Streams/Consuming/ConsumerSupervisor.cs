using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Starts and stops the <see cref="EntryPipeline"/> of a partition. No other class does.</summary>
/// <remarks>
/// One token stops the pipeline: at a shutdown, a pause, a restart, or the loss of the partition. It therefore covers
/// reads, retries and takeovers alike. Scheduled events are still appended, because other groups need them too.
/// </remarks>
internal sealed class ConsumerSupervisor(GroupContext group, Func<GroupContext, EventProcessor> createProcessor)
{
    private const string Work = "read its state";
    private const string Consuming = "consume";
    private const CommandFlags Flags = CommandFlags.DemandMaster;

    private static readonly TimeSpan s_pollInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_retryPause = TimeSpan.FromMilliseconds(500);
    private static readonly RedisValue[] s_fields = ["paused", "epoch"];
    private static readonly RedisScript s_announce
        = RedisScript.Load<ConsumerSupervisor>("announce-fairness", repeatable: true);

    private readonly WakeUps _wakeUps = new(group);
    private readonly string _key = StreamKeys.StateOf(group.Stream, group.Options.Group);
    private readonly string _holdKey = StreamKeys.HoldOf(group.Stream, group.Options.Group);
    private readonly string _fairKey = StreamKeys.FairInstancesOf(group.Stream, group.Options.Group);

    public async Task RunAsync(CancellationToken stopping)
    {
        StreamMetrics.Begin(group.Tags);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        var background = Task.WhenAll(
            group.RepeatAsync("measure its lag", SampleAsync, ending.Token, alsoInStandby: true),
            AnnounceFairnessAsync(ending.Token),
            _wakeUps.RunAsync(ending.Token),
            new DueEvents(group, _wakeUps).RunAsync(ending.Token));
        try
        {
            while (group.Fence is not { IsLost: true })
            {
                if (await WaitForChangeAsync(running: null, stopping).ConfigureAwait(false) is not { } epoch)
                {
                    break;
                }

                await ConsumeAsync(group with { Epoch = epoch }, stopping).ConfigureAwait(false);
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

    private Task SampleAsync(CancellationToken cancellationToken)
    {
        return StreamMetrics.SampleAsync(group.Deployment, group.Part, group.Options.Group, cancellationToken);
    }

    /// <summary>Stops the instances without a fairness key, which would ignore the order, limits and pauses of keys.</summary>
    private Task AnnounceFairnessAsync(CancellationToken ending)
    {
        // Only one instance at a time reads a partition.
        if (!group.IsFair || group.Fence is not null)
        {
            return Task.CompletedTask;
        }

        var channel = group.Deployment.ChannelPrefix + StreamKeys.ChannelOf(group.Stream);
        RedisValue[] arguments = [(long)group.Options.MinIdle.TotalMilliseconds, channel];
        return group.RepeatAsync(
            "announce its fairness key",
            token => group.Deployment.EvaluateAsync(s_announce, [_fairKey], arguments, token),
            ending,
            startNow: true);
    }

    /// <summary>Runs a pipeline until the state of the group changes or the reader ends.</summary>
    private async Task ConsumeAsync(GroupContext inEpoch, CancellationToken stopping)
    {
        using var running = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        using var pipeline = new EntryPipeline(inEpoch, createProcessor(inEpoch), _wakeUps);
        var changed = WaitForChangeAsync(inEpoch.Epoch, running.Token);
        var reading = pipeline.Start(running.Token);

        await Task.WhenAny(changed, reading).ConfigureAwait(false);

        await running.CancelAsync().ConfigureAwait(false);
        await reading.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await pipeline.DrainAsync().ConfigureAwait(false);
        await Task.WhenAll(changed, reading).ConfigureAwait(false);
    }

    /// <summary>
    /// Waits until the pipeline must start, stop or restart. Returns the <see cref="EventContext.Epoch"/> to run; null
    /// after a pause or a cancellation.
    /// </summary>
    private async Task<long?> WaitForChangeAsync(long? running, CancellationToken cancellationToken)
    {
        while (!cancellationToken.IsCancellationRequested)
        {
            var announced = _wakeUps.Next(WakeUps.State);
            var sleep = s_pollInterval;
            try
            {
                var wanted = await ReadEpochAsync(cancellationToken).ConfigureAwait(false);
                group.Clear(Work);
                if (wanted != running)
                {
                    LogChange(running, wanted);
                    return wanted;
                }
            }
            catch (Exception) when (cancellationToken.IsCancellationRequested)
            {
                break;
            }
            catch (Exception e)
            {
                group.Report(Work, e);
                sleep = s_retryPause;
            }

            await group.SleepAsync(announced, sleep, cancellationToken).ConfigureAwait(false);
        }

        return null;
    }

    /// <summary>
    /// Updates the <see cref="GroupHold"/>, and returns the epoch that must run; null if this instance must not
    /// consume.
    /// </summary>
    private async Task<long?> ReadEpochAsync(CancellationToken cancellationToken)
    {
        await group.Primary.WaitUntilActiveAsync(cancellationToken).ConfigureAwait(false);
        await group.Hold.RefreshAsync(() => ReadAsync(database => database.KeyTimeToLiveAsync(_holdKey, Flags)))
            .ConfigureAwait(false);

        if (await RestoreHold.IsActiveAsync(group.Deployment, cancellationToken).ConfigureAwait(false))
        {
            group.Report(Consuming, new InvalidOperationException(RestoreHold.Reason), LogLevel.Warning);
            return null;
        }

        var mayYield = !group.IsFair && group.Fence is null;
        if (mayYield && await ReadAsync(database => database.KeyExistsAsync(_fairKey, Flags)).ConfigureAwait(false))
        {
            var reason = new InvalidOperationException(
                "Other instances have a FairnessKey, but this one has none. It waits until they have stopped.");
            group.Report(Consuming, reason, LogLevel.Warning);
            return null;
        }

        group.Clear(Consuming);
        var state = await ReadAsync(database => database.HashGetAsync(_key, s_fields, Flags)).ConfigureAwait(false);
        var isPaused = !state[0].IsNull;
        return isPaused ? null : (long)state[1];

        Task<T> ReadAsync<T>(Func<IDatabase, Task<T>> command)
        {
            return group.Deployment.RunAsync(_key, command, repeatable: true, cancellationToken);
        }
    }

    private void LogChange(long? running, long? wanted)
    {
        if (running is null)
        {
            group.Logger.LogDebug("Group {Group} of {Stream} was started.", group.Options.Group, group.Stream);
            return;
        }

        var change = wanted is null ? "paused" : "restarted";
        group.Logger.LogInformation(
            "Group {Group} of {Stream} was {Change}.", group.Options.Group, group.Stream, change);
    }
}
