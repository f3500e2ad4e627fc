using System.Text.Json;
using System.Text.Json.Nodes;

namespace AspireRedis.Coordination;

/// <summary>Keeps the properties of a record that another version of its type has written.</summary>
internal static class UnknownProperties
{
    /// <summary>Copies the properties that this process does not know.</summary>
    /// <param name="stored">The stored JSON.</param>
    /// <param name="known">The same JSON after this process has read it and written it again.</param>
    /// <param name="target">The JSON that replaces it; null if nothing does.</param>
    /// <returns>true if there are unknown properties.</returns>
    /// <exception cref="JsonException">A property seems to be renamed or has no place in the target, or a number was rounded.</exception>
    public static bool Copy(JsonNode? stored, JsonNode? known, JsonNode? target) => stored switch
    {
        JsonObject properties when known is JsonObject knownProperties => CopyProperties(properties, knownProperties, target as JsonObject),
        JsonArray items when known is JsonArray knownItems => CopyItems(items, knownItems, target as JsonArray),
        JsonValue when IsRounded(stored, known) => throw Lost($"all digits of {stored.GetPath()}"),
        _ => false,
    };

    // A float or a double accepts a number of any other type, even if it cannot represent it.
    private static bool IsRounded(JsonNode stored, JsonNode? known)
        => stored.GetValueKind() == JsonValueKind.Number
            && known?.GetValueKind() == JsonValueKind.Number
            && !JsonNode.DeepEquals(stored, known);

    private static bool CopyProperties(JsonObject stored, JsonObject known, JsonObject? target)
    {
        var hasUnknown = false;
        foreach (var (name, value) in stored)
        {
            if (known.TryGetPropertyValue(name, out var knownValue))
            {
                hasUnknown |= Copy(value, knownValue, target?[name]);
                continue;
            }
            if (known.FirstOrDefault(property => !stored.ContainsKey(property.Key)).Key is { } missing)
            {
                throw new JsonException($"It has the unknown property '{name}' and lacks '{missing}', so one may have been renamed. "
                    + "Add a Version and an Upcast.");
            }
            if (target is null || !IsOfSameType(known, target))
            {
                throw Lost($"the property {stored.GetPath()}.{name}");
            }
            target.TryAdd(name, value?.DeepClone());
            hasUnknown = true;
        }
        return hasUnknown;
    }

    // An item has no identity, so it keeps its unknown properties only if the known ones are unchanged.
    private static bool CopyItems(JsonArray stored, JsonArray known, JsonArray? target)
    {
        var hasUnknown = false;
        var unmatched = new LinkedList<JsonNode?>(target ?? []);
        foreach (var (item, knownItem) in stored.Zip(known))
        {
            // A set can return its items in another order than it has read them.
            if (!JsonNode.DeepEquals(item, knownItem) && known.Any(other => JsonNode.DeepEquals(item, other)))
            {
                continue;
            }
            if (item is JsonValue or null)
            {
                Copy(item, knownItem, target: null);
                continue;
            }
            var match = unmatched.FirstOrDefault(candidate => JsonNode.DeepEquals(candidate, knownItem));
            unmatched.Remove(match);
            if (!Copy(item, knownItem, match))
            {
                continue;
            }
            if (!JsonNode.DeepEquals(item, match))
            {
                throw Lost($"a part of {item.GetPath()}");
            }
            hasUnknown = true;
        }
        return hasUnknown;
    }

    private static bool IsOfSameType(JsonObject known, JsonObject target)
        => JsonNode.DeepEquals(known["$type"], target["$type"]) && known.All(property => target.ContainsKey(property.Key));

    private static JsonException Lost(string part) => new($"This code does not know {part}, which would be lost.");
}
