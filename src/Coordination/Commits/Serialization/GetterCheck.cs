using System.Collections;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Detects a getter that returns less than its field holds, such as a masked number. Safe for concurrent use.</summary>
/// <remarks>JSON sees only getters, so the value and its restored copy have the same JSON. This class compares their fields.</remarks>
internal sealed class GetterCheck
{
    private readonly JsonTypeInfo _fields;

    public GetterCheck(JsonTypeInfo json)
    {
        var options = new JsonSerializerOptions(json.Options)
        {
            TypeInfoResolver = json.Options.TypeInfoResolver!.WithAddedModifier(ReplaceGettersWithFields),
        };
        options.MakeReadOnly();
        _fields = options.GetTypeInfo(json.Type);
    }

    /// <summary>Returns true if a type has a getter that needs this check. The types of its members are not examined.</summary>
    public static bool IsNeededFor(JsonTypeInfo info) => info.Properties.Any(property => FieldBehind(property, info.Type) is not null);

    /// <summary>Describes the first field that the restored copy of a value has changed; returns null if there is none.</summary>
    public string? FindLoss(object value, object copy)
    {
        try
        {
            var given = JsonSerializer.SerializeToUtf8Bytes(value, _fields);
            var restored = JsonSerializer.SerializeToUtf8Bytes(copy, _fields);
            return given.AsSpan().SequenceEqual(restored) ? null : JsonComparison.FindLoss(JsonNode.Parse(given), JsonNode.Parse(restored));
        }
        catch (Exception e) when (e is JsonException or NotSupportedException or InvalidOperationException or ArgumentException)
        {
            // The type of a private field need not be storable. That alone does not show that its getter loses anything.
            return null;
        }
    }

    /// <summary>Returns the field of a stored property whose getter the application has written; otherwise, null.</summary>
    private static FieldInfo? FieldBehind(JsonPropertyInfo property, Type owner)
    {
        if (!StoredJson.IsStored(property) || property.IsExtensionData || property.AttributeProvider is not PropertyInfo member)
        {
            return null;
        }

        if (member.GetMethod?.IsDefined(typeof(CompilerGeneratedAttribute)) != false || Reflected.IsOfFramework(member.DeclaringType!))
        {
            return null;
        }

        return Reflected.WithBaseClasses(owner)
            .SelectMany(Reflected.StateOf)
            .Where(field => Reflected.PlainName(field.Name).Equals(member.Name, StringComparison.OrdinalIgnoreCase))
            .FirstOrDefault(field => field.FieldType.IsAssignableTo(member.PropertyType) || HoldsData(field.FieldType));
    }

    // A helper such as a Lazy or a StringBuilder has state of its own, which differs between equal values.
    private static bool HoldsData(Type type)
        => type.IsValueType || type.IsAssignableTo(typeof(IEnumerable)) || !Reflected.IsOfFramework(type);

    private static void ReplaceGettersWithFields(JsonTypeInfo info)
    {
        foreach (var (index, property) in info.Properties.Index().ToList())
        {
            if (FieldBehind(property, info.Type) is not { } field)
            {
                continue;
            }

            var fitsProperty = field.FieldType.IsAssignableTo(property.PropertyType);
            var replacement = info.CreateJsonPropertyInfo(fitsProperty ? property.PropertyType : field.FieldType, property.Name);
            replacement.CustomConverter = fitsProperty ? property.CustomConverter : null;
            replacement.NumberHandling = fitsProperty ? property.NumberHandling : null;
            replacement.Get = field.GetValue;

            // A getter may return a default for a field that is null, because that loses nothing.
            replacement.ShouldSerialize = (_, value) => value is not null;
            info.Properties[index] = replacement;
        }
    }
}
