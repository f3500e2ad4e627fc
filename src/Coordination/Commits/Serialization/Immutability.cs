using System.Collections.ObjectModel;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Finds out whether code can change a value of a type, or anything that the value contains.</summary>
/// <remarks>A read-only interface counts as immutable, because code would need a cast to change its collection.</remarks>
internal sealed class Immutability
{
    private static readonly ConditionalWeakTable<JsonTypeInfo, StrongBox<bool>> s_results = [];

    // These types have private fields that change, or arrays that they never reveal.
    private static readonly Type[] s_values = [typeof(string), typeof(Uri), typeof(JsonElement), typeof(System.Numerics.BigInteger)];

    private static readonly Type[] s_readOnlyCollections =
    [
        typeof(IEnumerable<>),
        typeof(IReadOnlyCollection<>),
        typeof(IReadOnlyList<>),
        typeof(IReadOnlySet<>),
        typeof(IReadOnlyDictionary<,>),
        typeof(ReadOnlyCollection<>),
        typeof(ReadOnlyDictionary<,>),
    ];

    private readonly HashSet<Type> _visited = [];
    private readonly JsonSerializerOptions _json;

    private Immutability(JsonSerializerOptions json) => _json = json;

    /// <summary>Returns true if a type is immutable throughout, including its derived types. Safe for concurrent use.</summary>
    public static bool IsImmutable(JsonTypeInfo type)
        => s_results.GetValue(type, static type => new(new Immutability(type.Options).Check(type.Type))).Value;

    private static bool IsReadOnlyCollection(Type type)
    {
        // The nested types of that namespace are builders and enumerators.
        if (!type.IsGenericType || type.IsNested)
        {
            return false;
        }

        return type.Namespace == "System.Collections.Immutable" || s_readOnlyCollections.Contains(type.GetGenericTypeDefinition());
    }

    private bool Check(Type type)
    {
        if (s_values.Contains(type) || !_visited.Add(type))
        {
            return true;
        }

        if (Union.OfStruct(type) is { } union)
        {
            return union.Cases.All(Check);
        }

        if (type.IsArray)
        {
            return false;
        }

        if (IsReadOnlyCollection(type))
        {
            return type.GetGenericArguments().All(Check);
        }

        var fields = Reflected.WithBaseClasses(type).SelectMany(Reflected.FieldsOf);
        return fields.All(CheckField) && CheckDerivedTypes(type);
    }

    // A struct can change only through the field that contains it.
    private bool CheckField(FieldInfo field) => (field.IsInitOnly || field.DeclaringType!.IsValueType) && Check(field.FieldType);

    private bool CheckDerivedTypes(Type type)
    {
        if (type.IsSealed)
        {
            return true;
        }

        // A converter or a collection may return an object of any derived class.
        if (!_json.TryGetTypeInfo(type, out var info) || info.Kind != JsonTypeInfoKind.Object)
        {
            return false;
        }

        if (info.PolymorphismOptions is { } hierarchy)
        {
            return hierarchy.DerivedTypes.All(derived => Check(derived.DerivedType));
        }

        return !type.IsAbstract;
    }
}
