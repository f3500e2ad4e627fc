using AspireRedis.Coordination.Queue;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads the events that a group has taken from one partition, but has not acknowledged.</summary>
internal sealed class UnfinishedEvents(RedisGroup group)
{
    // Each event needs up to three commands of its own. The script also limits their total size.
    private const int MaxEvents = 16;

    private static readonly RedisScript s_list = RedisScript.Load<UnfinishedEvents>("list-unfinished", repeatable: true).ForAnyRegion();

    /// <summary>Reads the first events of a range, oldest first. Only an empty result means that the range has ended.</summary>
    /// <param name="query">A query for waiting or pending events.</param>
    /// <param name="start">The start of the range.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task<EventRow[]> ReadAsync(EventQuery query, string start, CancellationToken cancellationToken)
    {
        RedisValue[] arguments = [start, query.IsSingle ? 1 : MaxEvents, query.State == EventState.Waiting];
        var replies = (RedisResult[]?)await group.RunAsync(s_list, arguments, cancellationToken).ConfigureAwait(false);
        return await Task.WhenAll(replies!.Select(ReadRowAsync)).ConfigureAwait(false);

        async Task<EventRow> ReadRowAsync(RedisResult reply)
        {
            var id = (string)reply[0]!;
            var isSelected = (bool)reply[1];
            var consumer = (string?)reply[2];
            var stored = isSelected ? await FindAsync(id, consumer, query.IsWhole, cancellationToken).ConfigureAwait(false) : null;
            return new EventRow(id, stored, Size: (long)reply[3]);
        }
    }

    /// <summary>Returns an event with its attempts and its last error; null if its entry was deleted.</summary>
    private async Task<StoredEvent?> FindAsync(string id, string? consumer, bool isWhole, CancellationToken token)
    {
        var stream = group.Part.Key;
        var entries = await EventBrowser.RangeAsync(group.Deployment, stream, id, id, 1, isWhole, token).ConfigureAwait(false);
        if (entries is not [var entry])
        {
            return null;
        }

        var record = await ReadFieldAsync(StreamKeys.AttemptsOf(stream, group.Name), id, token).ConfigureAwait(false);
        var attempts = EntryAttempts.Parse((byte[]?)record);
        var stored = StoredEvent.Of(group.Part, entry) with
        {
            Consumer = consumer,
            Deliveries = consumer is null ? attempts.Failures + attempts.Crashes : attempts.Counted,
        };
        if ((attempts.FailureId ?? attempts.CauseId) is not { } textId)
        {
            return stored;
        }

        var failure = (string?)await ReadFieldAsync(StreamKeys.FailuresOf(stream, group.Name), textId, token).ConfigureAwait(false);
        return stored with { Error = failure?.Split('\n')[0].TrimEnd(), StackTrace = failure };
    }

    private Task<RedisValue> ReadFieldAsync(string key, string field, CancellationToken token) => group.Deployment.RunAsync(
        key, database => database.HashGetAsync(key, field, CommandFlags.DemandMaster), repeatable: true, token);
}
