using System.Text.Json.Nodes;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Detects that an entry has more data than the class of its event could take.</summary>
internal static class UnknownFields
{
    /// <exception cref="StreamDecodeException">A field is neither metadata nor a property.</exception>
    public static void ThrowIfAny(NameValueEntry[] fields, Func<string, bool> isProperty)
    {
        foreach (var field in fields)
        {
            var name = field.Name.ToString();
            if (!StreamFields.IsMetadata(name) && !isProperty(name))
            {
                throw CreateException($"This code does not know its field '{name}'.");
            }
        }
    }

    /// <param name="stored">The JSON of the event.</param>
    /// <param name="copy">The same JSON after this code has read it and written it again.</param>
    /// <exception cref="StreamDecodeException">The copy has lost a part of the event.</exception>
    public static void ThrowIfLost(ReadOnlySpan<byte> stored, ReadOnlySpan<byte> copy)
    {
        if (stored.SequenceEqual(copy))
        {
            return;
        }

        // The order may differ, and a new property may have got its default.
        if (JsonComparison.FindLoss(JsonNode.Parse(stored), JsonNode.Parse(copy)) is { } loss)
        {
            throw CreateException(loss);
        }
    }

    private static StreamDecodeException CreateException(string loss) => new($"{loss} Upgrade this instance, or add an Upcast.");
}
