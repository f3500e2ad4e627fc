using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Calculates the Redis Cluster slot of a key: the CRC16 (XMODEM) of the key, modulo 16384. If the key has a hash tag,
/// such as <c>{user1}</c>, only the text in the braces counts. See
/// https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#key-distribution-model.
/// </summary>
internal static class KeySlot
{
    /// <summary>The number of slots in every cluster.</summary>
    public const int Count = 16384;

    /// <summary>Returns the slot of a key, starting at 0.</summary>
    public static int Of(RedisKey key) => Of((byte[]?)key);

    /// <inheritdoc cref="Of(RedisKey)"/>
    public static int Of(ReadOnlySpan<byte> key)
    {
        var open = key.IndexOf((byte)'{');
        var length = open < 0 ? 0 : key[(open + 1)..].IndexOf((byte)'}');
        if (length > 0)
        {
            key = key.Slice(open + 1, length);
        }

        return Crc16(key) % Count;
    }

    /// <summary>Returns a key in one of the wanted slots.</summary>
    /// <param name="isWanted">A function that returns true for each wanted slot. There must be at least one.</param>
    public static string AnyKey(Func<int, bool> isWanted)
        => Enumerable.Range(0, int.MaxValue)
            .Select(number => number.ToString(CultureInfo.InvariantCulture))
            .First(key => isWanted(Of((RedisKey)key)));

    /// <summary>Returns the CRC16 checksum with polynomial 0x1021 and initial value 0, not reflected.</summary>
    public static ushort Crc16(ReadOnlySpan<byte> bytes)
    {
        var crc = 0;
        foreach (var b in bytes)
        {
            crc ^= b << 8;
            for (var bit = 0; bit < 8; bit++)
            {
                crc = (crc & 0x8000) != 0 ? (crc << 1) ^ 0x1021 : crc << 1;
            }
        }

        return (ushort)crc;
    }
}
