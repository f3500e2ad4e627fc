using System.Text.Json.Nodes;

namespace AspireRedis.Coordination;

/// <summary>
/// Compares stored JSON with its copy, which is the same JSON after this instance has read it and written it again.
/// </summary>
internal static class JsonComparison
{
    /// <summary>Describes the first part that the copy has changed or lacks; returns null if there is none.</summary>
    public static string? FindLoss(JsonNode? stored, JsonNode? copy) => Compare(stored, copy, ignoresUnknown: false);

    /// <summary>
    /// Does the same as <see cref="FindLoss"/>, but ignores the properties that this instance does not know.
    /// </summary>
    public static string? FindChange(JsonNode? stored, JsonNode? copy) => Compare(stored, copy, ignoresUnknown: true);

    private static string? Compare(JsonNode? stored, JsonNode? copy, bool ignoresUnknown)
    {
        if (stored is JsonObject properties && copy is JsonObject copiedProperties)
        {
            return CompareProperties(properties, copiedProperties, ignoresUnknown);
        }

        if (stored is JsonArray items && copy is JsonArray copiedItems)
        {
            return CompareItems(items, copiedItems, ignoresUnknown);
        }

        if (IsSameValue(stored, copy))
        {
            return null;
        }

        return $"This code changes the value of {(stored ?? copy)!.GetPath()} when it reads it.";
    }

    private static string? CompareProperties(JsonObject stored, JsonObject copy, bool ignoresUnknown)
    {
        ILookup<DateTimeOffset?, string>? keysByTime = null;
        foreach (var (name, value) in stored)
        {
            if (copy.TryGetPropertyValue(KeyInCopy(name), out var copiedValue))
            {
                if (Compare(value, copiedValue, ignoresUnknown) is { } difference)
                {
                    return difference;
                }

                continue;
            }

            var missing = copy.FirstOrDefault(property => !stored.ContainsKey(property.Key)).Key;
            if (missing is not null)
            {
                return $"It has the unknown property '{name}' and lacks '{missing}', so one may have been renamed.";
            }

            if (!ignoresUnknown)
            {
                return $"This code does not know the property {stored.GetPath()}.{name}.";
            }
        }

        return null;

        // The keys of a dictionary can be local times.
        string KeyInCopy(string name)
        {
            if (copy.ContainsKey(name) || JsonTime.InstantOf(name) is not { } instant)
            {
                return name;
            }

            keysByTime ??= copy.Select(property => property.Key).Where(key => !stored.ContainsKey(key)).ToLookup(JsonTime.InstantOf);
            return keysByTime[instant].FirstOrDefault(name);
        }
    }

    private static bool IsSameValue(JsonNode? stored, JsonNode? copy)
        => JsonNode.DeepEquals(stored, copy) || (JsonTime.InstantOf(stored) is { } instant && instant == JsonTime.InstantOf(copy));

    // A set can return its items in another order than it has read them.
    private static string? CompareItems(JsonArray stored, JsonArray copy, bool ignoresUnknown)
    {
        if (stored.Count != copy.Count)
        {
            return $"This code reads {copy.Count} items from {stored.GetPath()}, which has {stored.Count}.";
        }

        var inOrder = 0;
        while (inOrder < stored.Count && IsMatch(stored[inOrder], copy[inOrder], ignoresUnknown))
        {
            inOrder++;
        }

        return inOrder == stored.Count ? null : CompareInAnyOrder([.. stored.Skip(inOrder)], [.. copy.Skip(inOrder)], ignoresUnknown);
    }

    private static string? CompareInAnyOrder(JsonNode?[] stored, JsonNode?[] copy, bool ignoresUnknown)
    {
        var hash = new JsonHash(stored, copy);
        var positions = Enumerable.Range(0, copy.Length);
        var alike = positions.ToLookup(position => hash.Of(copy[position]));
        var isTaken = new bool[copy.Length];
        foreach (var item in stored)
        {
            // A match nearly always has the same hash, so the search seldom goes on to the other positions.
            var candidates = alike[hash.Of(item)].Concat(positions).Where(position => !isTaken[position]);
            var match = candidates.FirstOrDefault(position => IsMatch(item, copy[position], ignoresUnknown), defaultValue: -1);
            if (match < 0)
            {
                return Compare(item, copy[Array.IndexOf(isTaken, false)], ignoresUnknown);
            }

            isTaken[match] = true;
        }

        return null;
    }

    // Describing each difference would be slow for a large set of plain values.
    private static bool IsMatch(JsonNode? stored, JsonNode? copy, bool ignoresUnknown)
        => stored is JsonValue ? IsSameValue(stored, copy) : Compare(stored, copy, ignoresUnknown) is null;
}
