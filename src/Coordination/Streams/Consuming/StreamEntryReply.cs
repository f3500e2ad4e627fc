using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>A stream entry in a Redis reply.</summary>
/// <param name="Id">The entry id.</param>
/// <param name="Fields">The fields.</param>
/// <param name="Attempts">The delivery history of the entry; null if it is delivered for the first time.</param>
internal readonly record struct StreamEntryReply(string Id, NameValueEntry[] Fields, EntryAttempts? Attempts = null)
{
    /// <summary>Parses a list of <c>[id, [name, value, ...]]</c>. See <c>with-attempts.lua</c> for claimed entries.</summary>
    public static StreamEntryReply[] ParseAll(RedisResult entries)
    {
        return entries.IsNull ? [] : Array.ConvertAll((RedisResult[])entries!, Parse);
    }

    public static StreamEntryReply[] From(StreamEntry[] entries)
    {
        return Array.ConvertAll(entries, entry => new StreamEntryReply(entry.Id!, StreamFields.Unpack(entry.Values)));
    }

    private static StreamEntryReply Parse(RedisResult entry)
    {
        var pairs = entry[1];
        var fields = new NameValueEntry[pairs.Length / 2];
        for (var i = 0; i < fields.Length; i++)
        {
            var name = (RedisValue)pairs[2 * i];
            var value = (RedisValue)pairs[(2 * i) + 1];
            fields[i] = new NameValueEntry(name, value);
        }

        EntryAttempts? attempts = null;
        if (entry.Length > 2)
        {
            attempts = EntryAttempts.Parse(deliveries: (long)entry[2], (RedisValue)entry[3]);
        }

        return new StreamEntryReply((string)entry[0]!, StreamFields.Unpack(fields), attempts);
    }
}
