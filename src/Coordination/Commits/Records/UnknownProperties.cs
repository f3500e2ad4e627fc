using System.Text.Json;
using System.Text.Json.Nodes;

namespace AspireRedis.Coordination;

/// <summary>Preserves stored properties that this instance's version of a record type does not declare.</summary>
/// <remarks>
/// A nested object has no id, so the library cannot detect whether it was replaced or moved. Therefore, its unknown
/// properties are never combined with new values.
/// </remarks>
internal static class UnknownProperties
{
    /// <summary>Returns the new JSON of a record, together with the unknown properties of the stored JSON.</summary>
    /// <param name="stored">The stored JSON, which has unknown properties.</param>
    /// <param name="known">The same JSON after this instance has read it and written it again.</param>
    /// <param name="target">The JSON that replaces it.</param>
    /// <param name="discriminator">The name of the property that identifies a derived class.</param>
    /// <exception cref="JsonException">The target has changed a value that contains unknown properties.</exception>
    public static JsonNode Keep(JsonNode stored, JsonNode known, JsonNode target, string discriminator)
    {
        if (stored is not JsonObject properties || !IsOfSameType(known, target, discriminator))
        {
            ThrowIfChanged(stored, known, target);
            return stored;
        }

        foreach (var (name, value) in properties)
        {
            if (!known.AsObject().TryGetPropertyValue(name, out var knownValue))
            {
                target.AsObject().TryAdd(name, value?.DeepClone());
            }
            else if (JsonComparison.FindLoss(value, knownValue) is not null)
            {
                ThrowIfChanged(value, knownValue, target[name]);
                target[name] = value!.DeepClone();
            }
        }

        return target;
    }

    private static void ThrowIfChanged(JsonNode? stored, JsonNode? known, JsonNode? target)
    {
        if (!JsonNode.DeepEquals(known, target))
        {
            throw new JsonException(
                $"{JsonComparison.FindLoss(stored, known)} It cannot change the value that contains it.");
        }
    }

    private static bool IsOfSameType(JsonNode known, JsonNode target, string discriminator)
        => known is JsonObject && target is JsonObject && JsonNode.DeepEquals(known[discriminator], target[discriminator]);
}
