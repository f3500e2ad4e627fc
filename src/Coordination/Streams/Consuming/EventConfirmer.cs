using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Waits until events have reached <see cref="ConsumerGroupOptions.Durability"/>.</summary>
/// <remarks>
/// Replicas receive entries in order. If they have the last entry of a batch, they have the whole batch, so one check is enough.
/// </remarks>
internal sealed class EventConfirmer(GroupContext group, DurableWriter writer, DefaultDurability defaults)
{
    private static readonly RedisScript s_confirm = RedisScript.Load<EventConfirmer>("confirm-event", repeatable: true);

    // The check also fails if another instance or region has taken over. If its result never expired, an instance that resumes
    // after a pause would keep starting handlers.
    private static readonly TimeSpan s_maxAge = TimeSpan.FromMilliseconds(250);

    /// <summary>Returns the durability that events must reach.</summary>
    public ValueTask<Durability> DurabilityAsync(CancellationToken cancellationToken)
        => group.Options.Durability is { } configured ? new(configured) : defaults.ForAsync(group.Stream, cancellationToken);

    /// <summary>Waits until an event is durable. Returns false if a failover has lost it.</summary>
    /// <exception cref="LeaseLostException">Another instance has taken over the partition.</exception>
    /// <inheritdoc cref="DurableWriter.EvaluateAsync" path="/exception"/>
    public async Task<bool> ConfirmAsync(InFlightEntry entry, Durability durability, CancellationToken cancellationToken)
    {
        // After a failover, the last entry proves nothing about the others: its producer may have appended it again on the new primary.
        if (entry is { VerifiedBy: { } readFrom, LastOfBatch: { } last }
            && await CheckOnceAsync(last, durability).WaitAsync(cancellationToken).ConfigureAwait(false) && readFrom.IsConnected)
        {
            return true;
        }
        return await CheckAsync(entry, durability, cancellationToken).ConfigureAwait(false);
    }

    private Task<bool> CheckOnceAsync(InFlightEntry last, Durability durability)
    {
        lock (last)
        {
            if (last.BatchConfirmation is not { Result.IsFaulted: false } check
                || (check.Result.IsCompleted && group.Clock.GetElapsedTime(check.StartedAt) > s_maxAge))
            {
                check.StartedAt = group.Clock.GetTimestamp();
                check.Result = Background.Start(() => CheckAsync(last, durability, CancellationToken.None).Observed());
                last.BatchConfirmation = check;
            }
            return check.Result;
        }
    }

    private async Task<bool> CheckAsync(InFlightEntry entry, Durability durability, CancellationToken cancellationToken)
        => (bool)await PartitionFence.EvaluateAsync(group.Fence, s_confirm, [group.Stream, StreamKeys.ConfirmationOf(group.Stream)],
            [entry.Id, entry.EventIdIn(group.Stream)],
            (script, keys, arguments) => new ValueTask<RedisResult>(
                writer.EvaluateAsync(script, keys, arguments, durability, cancellationToken))).ConfigureAwait(false);
}
