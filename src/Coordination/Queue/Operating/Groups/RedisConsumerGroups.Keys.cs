using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

// The operations on the queues of fairness keys.
internal sealed partial class RedisConsumerGroups
{
    private static readonly RedisScript s_listKeys = Load("list-keys").ForAnyRegion();
    private static readonly RedisScript s_changeKey = Load("change-key");
    private static readonly RedisScript s_deleteBacklog = Load("delete-backlog");

    public async Task<IReadOnlyList<KeyBacklog>> ListBacklogsAsync(
        string stream,
        string group,
        int count = 10,
        CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        OptionRange.Check(count, 1, 1000);
        var parts = await InEachPartAsync(stream, ListInAsync, cancellationToken).ConfigureAwait(false);
        var backlogs = parts.SelectMany(ofPart => ofPart)
            .GroupBy(backlog => backlog.Key)
            .Select(sameKey => sameKey.First() with { Count = sameKey.Sum(backlog => backlog.Count) });
        return KeyBacklog.Select(backlogs, count);

        async Task<IEnumerable<KeyBacklog>> ListInAsync(StreamPart part)
        {
            var keys = KeysOf(part, group);
            var rows = await deployment.EvaluateAsync(s_listKeys, keys, [group, count], cancellationToken)
                .ConfigureAwait(false);
            HashSet<KeyBacklog> found = [];
            foreach (var row in (RedisResult[])rows!)
            {
                found.Add(new KeyBacklog((string)row[0]!, (long)row[1], (bool)row[2]));
            }

            return found;
        }
    }

    public Task<bool> PauseKeyAsync(
        string stream,
        string group,
        string key,
        CancellationToken cancellationToken = default)
    {
        return ChangeKeyAsync(stream, group, key, pause: true, cancellationToken);
    }

    public Task<bool> ResumeKeyAsync(
        string stream,
        string group,
        string key,
        CancellationToken cancellationToken = default)
    {
        return ChangeKeyAsync(stream, group, key, pause: false, cancellationToken);
    }

    public async Task<long> DeleteBacklogAsync(
        string stream,
        string group,
        string key,
        CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        FairnessKeys.Validate(key);
        var counts = await InEachPartAsync(
            stream,
            part => DeleteBacklogAsync(part, group, key, cancellationToken),
            cancellationToken).ConfigureAwait(false);
        return counts.Sum();
    }

    private async Task<long> DeleteBacklogAsync(
        StreamPart part,
        string group,
        string key,
        CancellationToken cancellationToken)
    {
        var durability = await defaults.ForAsync(part.Key, cancellationToken).ConfigureAwait(false);
        var keys = KeysOf(part, group);
        var cursor = RedisValue.EmptyString;
        var count = 0L;
        do
        {
            RedisValue[] arguments = [group, key, cursor];
            var reply = await writer.EvaluateAsync(s_deleteBacklog, keys, arguments, durability, cancellationToken)
                .ConfigureAwait(false);
            cursor = (RedisValue)reply[0];
            count += (long)reply[1];
        }
        while (!cursor.IsNullOrEmpty);

        return count;
    }

    private async Task<bool> ChangeKeyAsync(
        string stream,
        string group,
        string key,
        bool pause,
        CancellationToken cancellationToken)
    {
        FairnessKeys.Validate(key);
        if (!await ExistsAsync(stream, group, cancellationToken).ConfigureAwait(false))
        {
            return false;
        }

        await InEachPartAsync(stream, ChangeInAsync, cancellationToken).ConfigureAwait(false);
        return true;

        Task<long> ChangeInAsync(StreamPart part)
            => WriteAsync(s_changeKey, KeysOf(part, group), [group, key, pause, ChannelOf(part)], cancellationToken);
    }
}
