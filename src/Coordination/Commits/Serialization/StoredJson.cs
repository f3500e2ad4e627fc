using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>The JSON rules of records and events: all stored properties are written, and all must be present.</summary>
internal static class StoredJson
{
    /// <summary>Returns a copy of the application's options that has these rules.</summary>
    public static JsonSerializerOptions From(JsonSerializerOptions options)
    {
        var strict = new JsonSerializerOptions(options)
        {
            TypeInfoResolver = options.TypeInfoResolver!.WithAddedModifier(ApplyRules),
            DefaultIgnoreCondition = JsonIgnoreCondition.Never,
            // The keys of a dictionary are data, and reading would not undo the policy.
            DictionaryKeyPolicy = null,
            RespectRequiredConstructorParameters = true,
            WriteIndented = false,
        };
        strict.Converters.Add(new ValidStringConverter());
        strict.MakeReadOnly();
        return strict;
    }

    /// <summary>Returns the topmost base type that lists derived types, or else the type itself.</summary>
    /// <exception cref="InvalidOperationException">The type belongs to two hierarchies.</exception>
    public static Type RootOf(Type type, JsonSerializerOptions json)
    {
        var roots = Reflected.AncestorsOf(type)
            .Where(ancestor => json.TypeInfoResolver!.GetTypeInfo(ancestor, json)?.PolymorphismOptions is not null)
            .ToList();
        if (roots.Count == 0)
        {
            return type;
        }

        return roots.Find(root => roots.TrueForAll(root.IsAssignableFrom))
            ?? throw new InvalidOperationException(
                $"{type} belongs to several hierarchies: {string.Join(", ", roots)}. Keep only one.");
    }

    public static bool IsStored(JsonPropertyInfo property)
        => property.Get is not null && (property.Set is not null || property.AssociatedParameter is not null);

    public static bool HasDefaultAttribute(JsonPropertyInfo property)
        => property.AttributeProvider?.IsDefined(typeof(DefaultIfMissingAttribute), inherit: true) == true;

    private static void ApplyRules(JsonTypeInfo info)
    {
        if (info.Kind is JsonTypeInfoKind.Enumerable or JsonTypeInfoKind.Dictionary && !info.Type.IsArray)
        {
            info.OnSerializing += new CollectionCheck(info).Check;
        }

        if (info.Kind != JsonTypeInfoKind.Object)
        {
            return;
        }

        foreach (var property in info.Properties.Where(property => !property.IsExtensionData).ToList())
        {
            if (IsStored(property))
            {
                property.IsRequired = property.AssociatedParameter?.HasDefaultValue != true
                    && !HasDefaultAttribute(property);
                property.ShouldSerialize = null;
                property.ObjectCreationHandling = JsonObjectCreationHandling.Replace;
            }
            else if (property.Get is not null)
            {
                // A stored copy of a computed property would become stale. If the property has state, Schema refuses
                // the type.
                info.Properties.Remove(property);
            }
            else
            {
                property.IsRequired = false;
            }
        }

        if (!info.Type.IsSealed)
        {
            info.OnSerializing += value => ThrowIfDerived(value.GetType(), info.Type);
        }
    }

    private static void ThrowIfDerived(Type actual, Type declared)
    {
        if (actual != declared)
        {
            throw new InvalidOperationException(
                $"A {actual} would be restored as a {declared}. List it there with [JsonDerivedType].");
        }
    }
}
