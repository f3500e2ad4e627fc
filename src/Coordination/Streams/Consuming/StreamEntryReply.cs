using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>A stream entry in a Redis reply.</summary>
internal readonly record struct StreamEntryReply(string Id, NameValueEntry[] Fields, long DeliveryCount)
{
    /// <summary>Parses <c>[[id, [name, value, ...]], ...]</c>.</summary>
    public static StreamEntryReply[] ParseAll(RedisResult entries, long[]? deliveryCounts = null)
    {
        if (entries.IsNull)
        {
            return [];
        }
        var parsed = new StreamEntryReply[entries.Length];
        for (var i = 0; i < parsed.Length; i++)
        {
            var pairs = entries[i][1];
            var fields = new NameValueEntry[pairs.Length / 2];
            for (var f = 0; f < fields.Length; f++)
            {
                fields[f] = new NameValueEntry((RedisValue)pairs[2 * f], (RedisValue)pairs[(2 * f) + 1]);
            }
            parsed[i] = new StreamEntryReply((string)entries[i][0]!, StreamFields.Unpack(fields), deliveryCounts?[i] ?? 1);
        }
        return parsed;
    }

    public static StreamEntryReply[] From(StreamEntry[] entries)
        => Array.ConvertAll(entries, e => new StreamEntryReply((string)e.Id!, StreamFields.Unpack(e.Values), 1));
}
