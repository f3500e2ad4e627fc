using System.Text.Json.Nodes;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Detects that an entry has more data than the class of its event could take.</summary>
internal static class UnknownFields
{
    /// <param name="fields">The entry.</param>
    /// <param name="known">The alternating field names and values of its event, after this code has read it and written it again.</param>
    /// <exception cref="StreamDecodeException">This code has lost a field, or a part of one.</exception>
    public static void ThrowIfAny(NameValueEntry[] fields, List<RedisValue> known)
    {
        foreach (var field in fields)
        {
            var name = field.Name.ToString();
            if (StreamFields.IsMetadata(name) && name != StreamFields.Json)
            {
                continue;
            }

            var copy = Find(known, BytesOf(field.Name));
            if (copy.IsNull || !IsPreserved(BytesOf(field.Value), BytesOf(copy)))
            {
                throw new StreamDecodeException(
                    $"This code does not know all of its field '{name}'. Upgrade this instance, or add an Upcast.");
            }
        }
    }

    private static ReadOnlySpan<byte> BytesOf(RedisValue value) => ((ReadOnlyMemory<byte>)value).Span;

    private static RedisValue Find(List<RedisValue> pairs, ReadOnlySpan<byte> name)
    {
        for (var position = 0; position < pairs.Count; position += 2)
        {
            if (BytesOf(pairs[position]).SequenceEqual(name))
            {
                return pairs[position + 1];
            }
        }

        return RedisValue.Null;
    }

    private static bool IsPreserved(ReadOnlySpan<byte> stored, ReadOnlySpan<byte> copy)
    {
        if (stored.SequenceEqual(copy))
        {
            return true;
        }

        // In an object or a list, a new property may have got its default.
        return stored is [(byte)'{' or (byte)'[', ..] && JsonComparison.FindLoss(JsonNode.Parse(stored), JsonNode.Parse(copy)) is null;
    }
}
