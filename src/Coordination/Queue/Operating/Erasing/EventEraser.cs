using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Deletes the handled events that match a search, and then removes the bytes of all deleted entries.</summary>
internal sealed class EventEraser(RedisDeployment deployment, EventTypes events, IRedisCommands commands)
{
    private const int MaxRestarts = 3;

    private static readonly RedisScript s_erase = RedisScript.Load<EventEraser>("erase", repeatable: true).EvenIfFull;
    private static readonly RedisScript s_compact = RedisScript.Load<EventEraser>("compact", repeatable: true);
    private static readonly RedisScript s_version = RedisScript.Load<EventEraser>("search-version", repeatable: true);

    public async Task<ErasedEvents> EraseAsync<TEvent>(Func<TEvent, bool> predicate, CancellationToken cancellationToken)
    {
        var type = events.Of(typeof(TEvent));
        var search = new ErasureSearch<TEvent>(type, predicate);
        long erased = 0;
        string? obstacle = null;
        foreach (var part in await events.PartsOfAsync(type.Stream.Name, deployment, cancellationToken).ConfigureAwait(false))
        {
            var version = await ReadVersionAsync(part, cancellationToken).ConfigureAwait(false);
            erased += await DeleteAsync(part, search, cancellationToken).ConfigureAwait(false);

            // The search cannot see entries that were deleted earlier, so this step is needed even without a match.
            foreach (var key in new[] { part.Key, StreamKeys.DeadLettersOf(part.Key) })
            {
                if (await CompactAsync(part, key, cancellationToken).ConfigureAwait(false) is { } reason)
                {
                    obstacle = $"The stream '{key}' may still contain the bytes of deleted entries: {reason}.";
                }
            }

            if (version != await ReadVersionAsync(part, cancellationToken).ConfigureAwait(false))
            {
                obstacle = $"The search may have missed events, because the primary or the dead letters of '{part.Key}' have changed.";
            }
        }

        return new ErasedEvents(erased, search.Found - erased) { Obstacle = obstacle };
    }

    private async Task<long> DeleteAsync<TEvent>(StreamPart part, ErasureSearch<TEvent> search, CancellationToken cancellationToken)
    {
        var browser = new EventBrowser(deployment, events);
        RedisKey[] keys = [part.Key, StreamKeys.ErasedOf(part.Key)];
        long erased = 0;

        // Events pass through the states in this order, so the search cannot miss one that moves on meanwhile. Without
        // a group, all entries count as waiting.
        foreach (var state in new[] { EventState.Scheduled, EventState.Waiting, EventState.Dead })
        {
            var query = new EventQuery(part.Stream, Group: null, state, Cursor: null) { IsWhole = true, PartitionNumber = part.Number };
            var chunks = browser.ReadAsync(query, cancellationToken)
                .Where(row => row.Event is not null && search.Matches(row.Event.Fields))
                .Select(row => (RedisValue)row.Cursor.Split('/')[1])
                .Chunk(100);
            await foreach (var ids in chunks.ConfigureAwait(false))
            {
                if (state == EventState.Waiting)
                {
                    erased += (long)await commands.EvaluateAsync(s_erase, keys, ids, options: null, cancellationToken)
                        .ConfigureAwait(false);
                }
            }
        }

        return erased;
    }

    /// <returns>The reason why the bytes of deleted entries may remain; null if they are gone.</returns>
    private async Task<string?> CompactAsync(StreamPart part, string stream, CancellationToken cancellationToken)
    {
        RedisKey[] keys = [stream, StreamKeys.CopyOf(stream), StreamKeys.ErasedOf(part.Key)];
        var restarts = 0;
        while (restarts <= MaxRestarts)
        {
            var reply = (string?)await commands.EvaluateAsync(s_compact, keys, [], options: null, cancellationToken).ConfigureAwait(false);
            if (reply == "restarted")
            {
                restarts++;
            }
            else if (reply != "copying")
            {
                return reply == "done" ? null : reply;
            }
        }

        return "other clients kept deleting entries while it was copied";
    }

    private async Task<string?> ReadVersionAsync(StreamPart part, CancellationToken cancellationToken)
    {
        RedisKey[] keys = [StreamKeys.DeadLettersOf(part.Key)];
        return (string?)await deployment.EvaluateAsync(s_version, keys, [], cancellationToken).ConfigureAwait(false);
    }
}
