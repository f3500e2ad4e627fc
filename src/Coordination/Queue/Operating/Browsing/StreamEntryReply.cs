using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>A stream entry in a Redis reply.</summary>
/// <param name="Id">The entry id.</param>
/// <param name="Fields">The fields.</param>
/// <param name="Size">The bytes of all values in Redis, including those that the reply omits.</param>
internal readonly record struct StreamEntryReply(string Id, NameValueEntry[] Fields, long Size)
{
    /// <summary>Parses a list of <c>[id, [name, value, ...], size]</c>.</summary>
    public static StreamEntryReply[] ParseAll(RedisResult entries)
    {
        return entries.IsNull ? [] : Array.ConvertAll((RedisResult[])entries!, Parse);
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

        return new StreamEntryReply((string)entry[0]!, StreamFields.Unpack(fields), (long)entry[2]);
    }
}
