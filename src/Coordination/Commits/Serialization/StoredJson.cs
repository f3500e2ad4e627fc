using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>The JSON rules of records and events: all stored properties are written, and all must be present.</summary>
internal static class StoredJson
{
    /// <summary>The property that names a union's case or a derived class, unless its hierarchy has chosen another one.</summary>
    public const string Discriminator = "$type";

    /// <summary>Returns a copy of the application's options that has these rules.</summary>
    public static JsonSerializerOptions From(JsonSerializerOptions options)
    {
        var strict = new JsonSerializerOptions(options)
        {
            TypeInfoResolver = options.TypeInfoResolver!
                .WithAddedModifier(ClosedHierarchy.ReplaceClassNames)
                .WithAddedModifier(ClosedHierarchy.AddDerivedTypes)
                .WithAddedModifier(ApplyRules),
            DefaultIgnoreCondition = JsonIgnoreCondition.Never,
            // The keys of a dictionary are data, and reading would not undo the policy.
            DictionaryKeyPolicy = null,
            RespectRequiredConstructorParameters = true,
            WriteIndented = false,
        };
        strict.Converters.Add(new ValidStringConverter());
        strict.Converters.Add(new UnionConverter());
        strict.MakeReadOnly();
        return strict;
    }

    /// <summary>Returns the topmost base type that lists derived types, or else the type itself.</summary>
    /// <exception cref="InvalidOperationException">The type belongs to two hierarchies, or is only a base of stored types.</exception>
    public static Type RootOf(Type type, JsonSerializerOptions json)
    {
        var roots = Reflected.AncestorsOf(type)
            .Where(ancestor => Resolve(ancestor, json) is { PolymorphismOptions: not null } info && !ClosedHierarchy.IsOnlyBase(info))
            .ToList();
        if (roots.Count == 0)
        {
            ThrowIfOnlyBase(type, json);
            return type;
        }

        return roots.Find(root => roots.TrueForAll(root.IsAssignableFrom))
            ?? throw new InvalidOperationException(
                $"{type} belongs to several hierarchies: {string.Join(", ", roots)}. Keep only one.");
    }

    /// <summary>Returns the stored types for which a type stands: the cases of a union or of a closed class, or the type itself.</summary>
    public static IEnumerable<Type> CasesOf(Type type, JsonSerializerOptions json)
    {
        if (Union.OfStruct(type) is { } union)
        {
            return union.Cases.SelectMany(one => CasesOf(one, json)).Distinct();
        }

        return IsOnlyBase(type, json) ? ClosedHierarchy.LeavesOf(type) : [type];
    }

    public static string DiscriminatorOf(JsonTypeInfo info) => info.PolymorphismOptions?.TypeDiscriminatorPropertyName ?? Discriminator;

    /// <summary>Returns the line that gives a type its usual name.</summary>
    public static string AttributeFor(Type type)
        => $"[RedisName(\"{JsonNamingPolicy.KebabCaseLower.ConvertName(type.Name.Split('`')[0])}\")]";

    public static bool IsStored(JsonPropertyInfo property)
        => property.Get is not null && (property.Set is not null || property.AssociatedParameter is not null);

    public static bool HasDefaultAttribute(JsonPropertyInfo property)
        => property.AttributeProvider?.IsDefined(typeof(DefaultIfMissingAttribute), inherit: true) == true;

    // Unlike GetTypeInfo, this does not examine the types of the members, which need not be storable.
    private static JsonTypeInfo? Resolve(Type type, JsonSerializerOptions json) => json.TypeInfoResolver!.GetTypeInfo(type, json);

    private static bool IsOnlyBase(Type type, JsonSerializerOptions json)
        => ClosedHierarchy.IsClosed(type) && Resolve(type, json) is { } info && ClosedHierarchy.IsOnlyBase(info);

    private static void ThrowIfOnlyBase(Type type, JsonSerializerOptions json)
    {
        if (IsOnlyBase(type, json))
        {
            throw new InvalidOperationException(
                $"The closed class {type} has no name, so each derived class is stored under its own name. To store them as one type, "
                + $"add {AttributeFor(type)} to {type.Name}. Data under their own names is then no longer found.");
        }
    }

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
