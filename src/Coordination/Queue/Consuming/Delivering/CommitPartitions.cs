using System.Collections.Concurrent;

namespace AspireRedis.Coordination.Queue;

/// <summary>A handler's declaration of the partition of its final commit.</summary>
/// <param name="StoredPlacement">The text, in <see cref="LayoutFormat"/>, that must be the same in all instances.</param>
/// <param name="TagOf">Returns the hash tag for a delivery.</param>
internal sealed record CommitPartition(string StoredPlacement, Func<Delivery, string> TagOf);

/// <summary>
/// Refuses a changed <see cref="CommitPartition"/>, because the instance would look for earlier marks in the wrong place. The
/// first final commit in each partition of the stream stores the declaration there, so the check needs no other shard.
/// Safe for concurrent use.
/// </summary>
internal sealed class CommitPartitions(RedisStore store, ConsumerGroupOptions options)
{
    private const string Remedy = "With another CommitIn, events could take effect twice. Restore the earlier "
        + "declaration. To change it, let the group catch up, and call IConsumerGroups.RestartAsync; see docs/explanation/once.md. Give a job a new name instead.";

    private readonly ConcurrentDictionary<(string Stream, EventType Type, long Generation), PartitionLayout> _layouts = [];

    /// <exception cref="CommitPartitionChangedException">A different declaration is stored in Redis.</exception>
    public async Task CheckAsync(EventType type, EventContext context, bool isCommitting, CancellationToken cancellationToken)
    {
        var layout = _layouts.GetOrAdd((context.Stream, type, context.Generation), static (key, owner) => owner.CreateLayout(key), this);
        try
        {
            await store.Storage.EnsureAsync(layout, store: isCommitting, cancellationToken).ConfigureAwait(false);
        }
        catch (PartitionException e)
        {
            throw new CommitPartitionChangedException(e.Message);
        }
    }

    private PartitionLayout CreateLayout((string Stream, EventType Type, long Generation) key)
    {
        var declared = options.CommitPartitions.GetValueOrDefault(key.Type.Type);
        var name = $"{key.Stream}:commits:{StreamKeys.Escape(options.Group)}:{key.Generation}:{key.Type.Name}";
        return new PartitionLayout(name, partitions: null)
        {
            StoredPlacement = declared?.StoredPlacement ?? LayoutFormat.PartitionOfEvent,
            Remedy = Remedy,
        };
    }
}

/// <summary>Makes an event wait for an instance with the stored declaration. It does not count as a failed delivery.</summary>
internal sealed class CommitPartitionChangedException(string message) : InvalidOperationException(message);
