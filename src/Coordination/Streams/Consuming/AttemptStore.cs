using System.Diagnostics;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Stores the result of a delivery that was not successful. Safe for concurrent use.</summary>
internal sealed class AttemptStore(GroupContext group)
{
    // Less than for a dead letter, because an outage of another system makes many events fail at once.
    private const int MaxStackTrace = 2_000;

    // The time for which a stored exception outlives the latest retry, which can be late or slow.
    private static readonly TimeSpan s_failureGrace = TimeSpan.FromMinutes(10);

    private static readonly RedisScript s_save = RedisScript.Load<AttemptStore>("save-attempts", repeatable: true);
    private static readonly RedisScript s_deadLetter = RedisScript.Load<AttemptStore>("dead-letter", repeatable: true);
    private static readonly RedisScript s_release = RedisScript.Load<AttemptStore>("release-unstarted");

    /// <summary>
    /// Stores the delivery history of an entry, so that another instance can read it if this process crashes.
    /// </summary>
    /// <returns>false if it could not be stored, or if the entry is no longer assigned to this instance.</returns>
    public async ValueTask<bool> TrySaveAsync(
        InFlightEntry entry,
        EntryAttempts attempts,
        Exception? failure = null,
        TimeSpan delay = default)
    {
        var untilRetry = delay > group.Options.MaxRetryDelay ? delay : group.Options.MaxRetryDelay;
        var failureLifetime = untilRetry + s_failureGrace;
        var failureKey = StreamKeys.FailureOf(group.Stream, group.Options.Group, entry.Id);
        RedisKey[] keys = [.. group.Keys, failureKey];
        try
        {
            RedisValue[] arguments =
            [
                group.Name,
                group.Consumer,
                entry.Id,
                entry.EventIdIn(group.Stream),
                attempts.ToRecord(),
                DeliveryRules.Describe(failure, MaxStackTrace),
                (long)failureLifetime.TotalMilliseconds,
            ];
            return (bool)await group.EvaluateAsync(s_save, keys, arguments).ConfigureAwait(false);
        }
        catch (Exception e) when (RegionNotActiveException.IsCauseOf(e))
        {
            // The region monitor reports this, and the active region delivers the entry again.
            return false;
        }
        catch (Exception e)
        {
            // The entry is still pending and will be delivered again.
            group.Logger.LogDebug(
                e, "The state of entry {EntryId} of {Stream} could not be recorded yet.", entry.Id, group.Stream);
            return false;
        }
    }

    /// <summary>Moves an entry to the dead letters, which also acknowledges it.</summary>
    public async Task DeadLetterAsync(InFlightEntry entry, GiveUpReason reason)
    {
        var deadLetters = StreamKeys.DeadLettersOf(group.Stream);
        var trace = Activity.Current?.Context ?? HandlerTelemetry.ProducerOf(entry);
        var traceId = trace.TraceId == default ? "" : trace.TraceId.ToString();
        RedisKey[] keys = [.. group.Keys, deadLetters];
        RedisValue[] arguments =
        [
            group.Name,
            entry.Id,
            entry.EventIdIn(group.Stream),
            reason.Text,
            reason.Deliveries,
            traceId,
            reason.StackTrace,
            group.Options.Group,
        ];

        var isMoved = (bool)await group.EvaluateAsync(s_deadLetter, keys, arguments).ConfigureAwait(false);
        if (!isMoved)
        {
            // The entry was acknowledged or trimmed, or another event now has its id.
            return;
        }

        StreamMetrics.DeadLettered.Add(1, group.Tags);
        group.Logger.LogError(
            "Entry {EntryId} of {Stream} was moved to {DeadLetters}: {Reason}.",
            entry.Id, group.Stream, deadLetters, reason.Text);
    }

    /// <summary>Leaves entries to other instances, which claim them once they are idle. This delivery is not counted.</summary>
    public ValueTask<RedisResult> ReleaseAsync(RedisValue[] ids, TimeSpan idle, CancellationToken cancellationToken)
    {
        RedisValue[] arguments = [group.Name, group.Consumer, (long)idle.TotalMilliseconds, .. ids];
        return group.EvaluateAsync(s_release, group.Keys, arguments, cancellationToken);
    }
}
