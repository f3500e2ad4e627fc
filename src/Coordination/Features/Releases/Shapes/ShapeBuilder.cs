using System.Collections.Immutable;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Derives the <see cref="JsonShape"/> of a class from its JSON contract. The order of its members has no effect.</summary>
internal sealed class ShapeBuilder
{
    private static readonly Type[] s_sets = [typeof(ISet<>), typeof(IReadOnlySet<>), typeof(IImmutableSet<>)];
    private static readonly Type[] s_anyJson = [typeof(JsonElement), typeof(JsonDocument), typeof(JsonNode)];

    private readonly List<ShapeType> _types = [];
    private readonly Dictionary<(Type Type, JsonConverter? Converter), int> _positions = [];
    private readonly NullabilityInfoContext _nullability = new();
    private readonly JsonSerializerOptions _options;

    private ShapeBuilder(JsonSerializerOptions options) => _options = options;

    public static JsonShape Of(JsonTypeInfo root)
    {
        var builder = new ShapeBuilder(root.Options);
        builder.Add(root.Type);
        return new JsonShape(builder._types);
    }

    private static bool IsSet(Type type)
        => type.GetInterfaces().Append(type).Any(one => one.IsGenericType && s_sets.Contains(one.GetGenericTypeDefinition()));

    private static ShapeType DescribeEnum(Type type, JsonTypeInfo json)
    {
        Dictionary<string, string> members = [];
        foreach (var name in Enum.GetNames(type).Order(StringComparer.Ordinal))
        {
            if (TrySerialize(Enum.Parse(type, name), json) is { } stored)
            {
                members.TryAdd(stored.ToString(), stored.ValueKind == JsonValueKind.Number ? name : "");
            }
        }

        return new ShapeType(ShapeType.Enum) { Members = members };
    }

    private static JsonElement? TrySerialize(object member, JsonTypeInfo json)
    {
        try
        {
            return JsonSerializer.SerializeToElement(member, json);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // A converter of the application can refuse a member with any exception. That member is then never stored.
            return null;
        }
    }

    private ShapeValue Add(Type declared, JsonConverter? converter = null)
    {
        var underlying = Nullable.GetUnderlyingType(declared);
        var key = converter is null ? (underlying ?? declared, null) : (declared, converter);
        if (!_positions.TryGetValue(key, out var position))
        {
            // A recursive type refers to its position before its description exists.
            position = _types.Count;
            _positions.Add(key, position);
            _types.Add(new ShapeType(ShapeType.Object));
            _types[position] = converter is null ? Describe(_options.GetTypeInfo(underlying ?? declared)) : Describe(declared, converter);
        }

        return new ShapeValue(position, IsNullable: underlying is not null);
    }

    private ShapeType Describe(JsonTypeInfo json) => json.Kind switch
    {
        JsonTypeInfoKind.Object => DescribeObject(json),
        JsonTypeInfoKind.Enumerable => new ShapeType(IsSet(json.Type) ? ShapeType.Set : ShapeType.List) { Item = Add(json.ElementType!) },
        JsonTypeInfoKind.Dictionary => new ShapeType(ShapeType.Dictionary) { Key = Add(json.KeyType!), Item = Add(json.ElementType!) },
        _ when UnionCases.Of(json) is { } cases => DescribeUnion(cases),
        _ when json.Type.IsEnum => DescribeEnum(json.Type, json),
        _ when Schema.IsCustom(json.Converter.GetType()) => new ShapeType(ShapeType.Converted),
        _ when s_anyJson.Any(json.Type.IsAssignableTo) => new ShapeType(ShapeType.Converted),
        _ => new ShapeType(json.Type.Name),
    };

    /// <summary>Describes the values of a property that has a converter of its own.</summary>
    private ShapeType Describe(Type declared, JsonConverter converter)
    {
        var type = Nullable.GetUnderlyingType(declared) ?? declared;
        if (!type.IsEnum)
        {
            return new ShapeType(ShapeType.Converted);
        }

        var options = new JsonSerializerOptions(_options);
        options.Converters.Insert(0, converter);
        return DescribeEnum(type, options.GetTypeInfo(declared));
    }

    private ShapeType DescribeUnion(UnionCases union)
    {
        var cases = union.All.OrderBy(one => one.Name, StringComparer.Ordinal).ToDictionary(one => one.Name, one => Add(one.Json.Type));
        return new ShapeType(ShapeType.Object) { Cases = cases, Discriminator = StoredJson.Discriminator };
    }

    private ShapeType DescribeObject(JsonTypeInfo json)
    {
        var described = new ShapeType(ShapeType.Object) { Properties = json.Type.IsAbstract ? null : DescribeProperties(json) };
        if (json.PolymorphismOptions is not { } hierarchy)
        {
            return described;
        }

        var cases = hierarchy.DerivedTypes
            .Where(derived => derived.TypeDiscriminator is not null)
            .OrderBy(derived => $"{derived.TypeDiscriminator}", StringComparer.Ordinal)
            .ToDictionary(derived => $"{derived.TypeDiscriminator}", derived => Add(derived.DerivedType));
        return described with { Cases = cases, Discriminator = hierarchy.TypeDiscriminatorPropertyName };
    }

    private Dictionary<string, ShapeValue> DescribeProperties(JsonTypeInfo json) => json.Properties
        .Where(property => StoredJson.IsStored(property) && !property.IsExtensionData)
        .OrderBy(property => property.Name, StringComparer.Ordinal)
        .ToDictionary(property => property.Name, DescribeProperty);

    private ShapeValue DescribeProperty(JsonPropertyInfo property)
    {
        var value = Add(property.PropertyType, property.CustomConverter);
        return value with { IsNullable = value.IsNullable || IsAnnotatedAsNullable(property), HasDefault = !property.IsRequired };
    }

    // The serializer counts a property without annotations as nullable. Turning annotations on would then seem to forbid null.
    private bool IsAnnotatedAsNullable(JsonPropertyInfo property) => property.AttributeProvider switch
    {
        PropertyInfo member => _nullability.Create(member).ReadState == NullabilityState.Nullable,
        FieldInfo member => _nullability.Create(member).ReadState == NullabilityState.Nullable,
        _ => false,
    };
}
