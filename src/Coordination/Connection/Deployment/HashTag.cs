using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Reads and adds hash tags. A Redis Cluster stores keys with the same hash tag, such as <c>{orders:3}</c>, in the same
/// slot, so one script can use them all. The library identifies a partition by its hash tag.
/// </summary>
internal static class HashTag
{
    /// <summary>The hash tag of the default partition.</summary>
    public const string Default = "{default}";

    /// <summary>Returns the position of the hash tag as defined by Redis Cluster, or -1 if there is none.</summary>
    public static int IndexIn(string key)
    {
        var open = key.IndexOf('{', StringComparison.Ordinal);
        return open >= 0 && key.IndexOf('}', open) > open + 1 ? open : -1;
    }

    /// <summary>
    /// Returns the hash tag of a key, with its braces. For a key without one, returns a hash tag for the same slot.
    /// </summary>
    public static string Of(string key)
    {
        var open = IndexIn(key);
        if (open >= 0)
        {
            var close = key.IndexOf('}', open);
            return key[open..(close + 1)];
        }

        if (key.Length > 0 && !key.Contains('}', StringComparison.Ordinal))
        {
            return $"{{{key}}}";
        }

        return OfSlot(KeySlot.Of((RedisKey)key));
    }

    /// <summary>Returns true if <see cref="Of"/> returns this tag for a key.</summary>
    public static bool Has(string key, string tag)
    {
        var open = IndexIn(key);
        return open >= 0 ? key.AsSpan(open).StartsWith(tag, StringComparison.Ordinal) : Of(key) == tag;
    }

    /// <summary>Returns a name that has a hash tag unchanged. Puts any other name into the default partition.</summary>
    public static string OrDefault(string name)
    {
        if (IndexIn(name) >= 0)
        {
            return name;
        }

        // Redis reads the hash tag from the first opening brace.
        return name.Contains('{', StringComparison.Ordinal) ? $"{Default}:{name}" : $"{name}:{Default}";
    }

    private static string OfSlot(int slot) => $"{{{KeySlot.AnyKey(other => other == slot)}}}";
}
