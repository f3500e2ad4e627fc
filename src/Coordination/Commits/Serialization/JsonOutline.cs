using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Describes the JSON of a type without names of classes, one line for each value: <c>$.lines[].sku (string)</c>.</summary>
/// <remarks>Projections store these lines. A change of their text would make each stored projection seem outdated.</remarks>
internal sealed class JsonOutline
{
    /// <summary>The kind of a value that a converter of the application writes.</summary>
    private const string Custom = "custom";

    private readonly List<string> _lines = [];

    // The path of each type that contains the current value, so that a recursive type ends.
    private readonly Dictionary<Type, string> _enclosing = [];

    public static IReadOnlyList<string> Of(JsonTypeInfo root)
    {
        var outline = new JsonOutline();
        outline.AddValue(root, "$");
        return outline._lines;
    }

    /// <summary>Returns the names under which JSON stores a derived type, and the types that derive from it.</summary>
    public static string DiscriminatorsOf(Type type, JsonTypeInfo root)
    {
        var names = DerivedTypesOf(root)
            .Where(derived => derived.DerivedType.IsAssignableTo(type))
            .Select(derived => $"{derived.TypeDiscriminator}");
        return string.Join('|', names.Order(StringComparer.Ordinal));
    }

    private static IList<JsonDerivedType> DerivedTypesOf(JsonTypeInfo info) => info.PolymorphismOptions?.DerivedTypes ?? [];

    private static Type WithoutNullable(Type type) => Nullable.GetUnderlyingType(type) ?? type;

    // A string and a time are both text in JSON, but only one of them can read the values of the other.
    private static string KindOf(Type type, Type converter)
    {
        if (Schema.IsCustom(converter))
        {
            return Custom;
        }

        if (type.IsEnum)
        {
            return "enum";
        }

        return Type.GetTypeCode(type) switch
        {
            >= TypeCode.SByte and <= TypeCode.UInt64 => "integer",
            >= TypeCode.Single and <= TypeCode.Decimal => "number",
            _ when Reflected.IsOfFramework(type) => type.Name.ToLowerInvariant(),
            _ => Custom,
        };
    }

    private void AddValue(JsonTypeInfo info, string path)
    {
        if (!_enclosing.TryAdd(info.Type, path))
        {
            _lines.Add($"{path} (like {_enclosing[info.Type]})");
            return;
        }

        switch (info.Kind)
        {
            case JsonTypeInfoKind.None when UnionCases.Of(info) is { } cases:
                AddUnion(cases, path);
                break;
            case JsonTypeInfoKind.None:
                _lines.Add($"{path} ({KindOf(info.Type, info.Converter.GetType())})");
                break;
            case JsonTypeInfoKind.Enumerable:
                AddChild(info, info.ElementType!, $"{path}[]");
                break;
            case JsonTypeInfoKind.Dictionary:
                AddChild(info, info.ElementType!, $"{path}{{}}");
                break;
            default:
                AddObject(info, path);
                break;
        }

        _enclosing.Remove(info.Type);
    }

    private void AddChild(JsonTypeInfo parent, Type type, string path) => AddValue(parent.Options.GetTypeInfo(WithoutNullable(type)), path);

    private void AddUnion(UnionCases cases, string path)
    {
        foreach (var one in cases.All)
        {
            AddValue(one.Json, $"{path}<{one.Name}>");
        }
    }

    private void AddObject(JsonTypeInfo info, string path)
    {
        var linesBefore = _lines.Count;
        foreach (var property in info.Properties.Where(property => StoredJson.IsStored(property) && !property.IsExtensionData))
        {
            if (property.CustomConverter is { } converter)
            {
                _lines.Add($"{path}.{property.Name} ({KindOf(WithoutNullable(property.PropertyType), converter.GetType())})");
            }
            else
            {
                AddChild(info, property.PropertyType, $"{path}.{property.Name}");
            }
        }

        foreach (var derived in DerivedTypesOf(info))
        {
            AddChild(info, derived.DerivedType, $"{path}<{derived.TypeDiscriminator}>");
        }

        if (_lines.Count == linesBefore)
        {
            _lines.Add($"{path} (object)");
        }
    }
}
