using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Finds the JSON contracts that a value can need.</summary>
internal static class JsonContracts
{
    /// <summary>Returns a contract, followed by those of its properties, items, derived types and cases, at any depth.</summary>
    public static List<JsonTypeInfo> Within(JsonTypeInfo root)
    {
        List<JsonTypeInfo> found = [root];
        HashSet<Type> seen = [];
        for (var index = 0; index < found.Count; index++)
        {
            foreach (var type in TypesIn(found[index]).OfType<Type>())
            {
                if (seen.Add(type) && root.Options.TryGetTypeInfo(type, out var nested))
                {
                    found.Add(nested);
                }
            }
        }

        return found;
    }

    private static IEnumerable<Type?> TypesIn(JsonTypeInfo json)
    {
        if (UnionCases.Of(json) is { } cases)
        {
            return cases.All.Select(one => one.Json.Type);
        }

        var derived = json.PolymorphismOptions?.DerivedTypes ?? [];
        return json.Properties
            .Where(property => property is { Get: not null, CustomConverter: null })
            .Select(property => property.PropertyType)
            .Concat(derived.Select(type => type.DerivedType))
            .Append(json.ElementType ?? Nullable.GetUnderlyingType(json.Type));
    }
}
