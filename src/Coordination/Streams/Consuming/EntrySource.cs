using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Gets entries from Redis for the <see cref="Dispatcher"/>, and reconnects after a failure.</summary>
internal abstract class EntrySource(GroupContext group)
{
    private const string Work = "read";

    /// <summary>The reply timeout for reads that do not block.</summary>
    protected static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(3);

    private TimeSpan _pause;

    protected GroupContext Group => group;

    /// <summary>Gets the longest wait for a wake-up message. The source cannot claim idle entries while it waits.</summary>
    protected TimeSpan PollInterval { get; }
        = TimeSpan.FromSeconds(Math.Min(1, group.Options.MinIdle.TotalSeconds / 3));

    /// <summary>Reads until the token is cancelled or the partition is lost.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        var startAt = group.StartAt;
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                // A standby region does not consume events.
                await group.Primary.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
                await RedisConsumerGroups.CreateAsync(
                    group.Deployment, group.Part, group.Options.Group, startAt, stopping).ConfigureAwait(false);

                // If the group is missing later, it was deleted, perhaps together with its stream. The new group then
                // starts at the beginning, so that it does not miss any events.
                startAt = StartPosition.Beginning;
                await ReadAsync(stopping).ConfigureAwait(false);
            }
            catch (Exception e) when (e is LeaseLostException || stopping.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e)
            {
                await PauseAfterAsync(e, stopping).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Delivers entries again that are due or idle, if the source needs separate loops for this.</summary>
    public virtual Task RedeliverAsync(CancellationToken stopping) => Task.CompletedTask;

    /// <summary>Delivers an entry again after the delay that <paramref name="decision"/> specifies.</summary>
    public abstract void Retry(InFlightEntry entry, DeliveryDecision decision);

    /// <summary>Ends the delay of an entry. Does nothing unless the entry is waiting for its retry.</summary>
    public abstract void RetryNow(string entryId);

    /// <summary>Leaves the entries that no handler has started to other instances. The source has stopped.</summary>
    public abstract Task ReleaseAsync(CancellationToken cancellationToken);

    /// <summary>Reads through one connection. If it returns or throws, it is called again.</summary>
    protected abstract Task ReadAsync(CancellationToken stopping);

    protected void ReportSuccess()
    {
        _pause = TimeSpan.Zero;
        group.Clear(Work);
    }

    /// <summary>
    /// Runs a script that assigns entries to this consumer. A shutdown does not cancel the call, because the consumer
    /// must learn which entries to release.
    /// </summary>
    protected async Task<RedisResult> AssignAsync(
        DedicatedConnection commands,
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments)
    {
        try
        {
            var assigning = group.EvaluateAsync(commands, script, keys, arguments);
            return await assigning.WaitAsync(ReplyTimeout, group.Clock, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception e) when (e is not LeaseLostException)
        {
            await GroupConnections.DiscardAsync(commands, e).ConfigureAwait(false);
            throw;
        }
    }

    private async Task PauseAfterAsync(Exception failure, CancellationToken stopping)
    {
        group.Primary.ReportFailure(failure);
        _pause = TimeSpan.FromMilliseconds(Math.Clamp(2 * _pause.TotalMilliseconds, 100, 1000));
        await Task.Delay(_pause, group.Clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // Log after the pause, because the client may not have detected a planned switchover before.
        group.Report(Work, failure, LevelOf(failure, stopping));
    }

    private LogLevel LevelOf(Exception failure, CancellationToken stopping)
    {
        if (stopping.IsCancellationRequested || group.Primary.Guard is { IsStandby: true })
        {
            return LogLevel.Debug;
        }

        // UNBLOCKED and READONLY show that the old primary is running, and has become a replica.
        var isPlanned = group.Primary.Route?.IsSwitchingOver == true
            || RedisFailure.IsUnblocked(failure)
            || failure.HasCode("READONLY");
        return isPlanned ? LogLevel.Information : LogLevel.Warning;
    }
}
