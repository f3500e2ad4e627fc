using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Waits until events have reached <see cref="ConsumerGroupOptions.Durability"/>.</summary>
/// <remarks>
/// Replicas receive entries in order. If they have the last of the entries that were read together, they have all of
/// them.
/// </remarks>
internal sealed class EventConfirmer(GroupContext group, DurableWriter writer, DefaultDurability defaults)
{
    private static readonly RedisScript s_confirm = RedisScript.Load<EventConfirmer>("confirm-event", repeatable: true);

    // The check also fails if another instance or region has taken over. If its result never expired, an instance that
    // resumes after a pause would keep starting handlers.
    private static readonly TimeSpan s_maxAge = TimeSpan.FromMilliseconds(250);

    /// <summary>Waits until an event is durable. Returns false if a failover has lost it.</summary>
    /// <exception cref="LeaseLostException">Another instance has taken over the partition.</exception>
    /// <inheritdoc cref="DurableWriter.EvaluateAsync" path="/exception"/>
    public async ValueTask<bool> ConfirmAsync(InFlightEntry entry, CancellationToken cancellationToken)
    {
        var durability = group.Options.Durability
            ?? await defaults.ForAsync(group.Stream, cancellationToken).ConfigureAwait(false);
        if (durability == Durability.Memory)
        {
            return true;
        }

        if (entry is { VerifiedBy: { } readFrom, FirstRead: { } read })
        {
            var hasLast = await CheckOnceAsync(read, durability).WaitAsync(cancellationToken).ConfigureAwait(false);

            // After a failover, the last entry can exist although earlier ones are lost: its producer may have appended
            // it again.
            if (hasLast && readFrom.IsConnected)
            {
                return true;
            }
        }

        return await CheckAsync(entry, durability, cancellationToken).ConfigureAwait(false);
    }

    private Task<bool> CheckOnceAsync(FirstRead read, Durability durability)
    {
        lock (read)
        {
            var latest = read.Confirmation;
            var isOld = group.Clock.GetElapsedTime(read.ConfirmedAt) > s_maxAge;
            if (latest is null || latest.IsFaulted || (latest.IsCompleted && isOld))
            {
                read.ConfirmedAt = group.Clock.GetTimestamp();
                read.Confirmation = Background.Start(
                    () => CheckAsync(read.Last, durability, CancellationToken.None).Observed());
            }

            return read.Confirmation!;
        }
    }

    private async Task<bool> CheckAsync(InFlightEntry entry, Durability durability, CancellationToken cancellationToken)
    {
        RedisKey[] checkedKeys = [group.Stream, StreamKeys.ConfirmationOf(group.Stream)];
        RedisValue[] ids = [entry.Id, entry.EventIdIn(group.Stream)];
        var exists = await PartitionFence.EvaluateAsync(group.Fence, s_confirm, checkedKeys, ids, WriteAsync)
            .ConfigureAwait(false);
        return (bool)exists;

        ValueTask<RedisResult> WriteAsync(RedisScript script, RedisKey[] keys, RedisValue[] arguments)
        {
            return new(writer.EvaluateAsync(script, keys, arguments, durability, cancellationToken));
        }
    }
}
