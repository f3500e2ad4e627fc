using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Matches the fields that another program has written to the properties of an event. Immutable.</summary>
/// <remarks>This class checks only the names. <see cref="PlainValues"/> checks the values.</remarks>
internal sealed class PlainBinding(string eventType, JsonTypeInfo json)
{
    private readonly ILookup<string, JsonPropertyInfo> _properties = json.Properties
        .Where(property => !property.IsExtensionData)
        .ToLookup(property => WithoutSeparators(property.Name), StringComparer.OrdinalIgnoreCase);

    /// <summary>Maps the JSON names of the properties to the matching fields of an entry.</summary>
    /// <param name="fields">The fields of the entry.</param>
    /// <param name="jsonProperties">The properties in the entry's field <c>event_json</c>.</param>
    /// <exception cref="StreamDecodeException">A required field is missing, or two fields match one property.</exception>
    public Dictionary<string, NameValueEntry> Bind(NameValueEntry[] fields, JsonProperty[] jsonProperties)
    {
        Dictionary<string, NameValueEntry> bound = [];
        foreach (var field in fields.Where(field => !StreamFields.IsMetadata(field.Name!)))
        {
            if (FindProperty(field.Name!) is { } property && !bound.TryAdd(property.Name, field))
            {
                throw new StreamDecodeException($"the field '{field.Name}' of '{eventType}' repeats the field '{bound[property.Name].Name}'");
            }
        }

        // A field such as occurred_at also fills a property that has no other value. The field event_id is excluded, because
        // the library adds it to each dead letter.
        var inJson = jsonProperties.Select(member => PlainValues.FindProperty(json, member.Name)).ToHashSet();
        foreach (var field in fields.Where(field => StreamFields.IsMetadata(field.Name!) && field.Name != StreamFields.RawEventId))
        {
            if (FindProperty(field.Name!) is { } property && !inJson.Contains(property))
            {
                bound.TryAdd(property.Name, field);
            }
        }

        var required = json.Properties.Where(property => property.IsRequired).Except(inJson);
        if (required.FirstOrDefault(property => !bound.ContainsKey(property!.Name)) is { } missing)
        {
            throw Missing(missing);
        }

        return bound;
    }

    public StreamDecodeException Invalid(NameValueEntry field, string reason)
    {
        var kind = StreamFields.IsMetadata(field.Name!) ? "reserved field" : "field";
        var form = FormOf(FindProperty(field.Name!)!);
        return new StreamDecodeException($"the {kind} '{field.Name}' of '{eventType}' must be {form}, but is invalid: {reason}");
    }

    private static string FormOf(JsonPropertyInfo property)
    {
        var type = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
        if (type.IsEnum)
        {
            return $"a name or number of {type.Name}";
        }

        if (property.CustomConverter is not null || property.Options.Converters.Any(converter => converter.CanConvert(type)))
        {
            return $"of the type {type.Name}, as its JSON converter writes it";
        }

        return property.Options.GetTypeInfo(type).Kind switch
        {
            JsonTypeInfoKind.Enumerable => "a JSON array",
            JsonTypeInfoKind.Dictionary => "a JSON object",
            JsonTypeInfoKind.Object => $"of the type {type.Name}, as a JSON object",
            _ => $"of the type {type.Name}{ExampleOf(type)}",
        };
    }

    private static string ExampleOf(Type type) => Type.GetTypeCode(type) switch
    {
        TypeCode.Boolean => ", such as true or false",
        >= TypeCode.SByte and <= TypeCode.UInt64 => ", such as 42",
        >= TypeCode.Single and <= TypeCode.Decimal => ", such as 159.99",
        _ when type == typeof(DateTime) || type == typeof(DateTimeOffset) => ", such as 2027-01-02T10:00:00Z",
        _ when type == typeof(DateOnly) => ", such as 2027-01-02",
        _ when type == typeof(TimeSpan) || type == typeof(TimeOnly) => ", such as 00:05:00",
        _ when type == typeof(Guid) => ", such as 0f8fad5b-d9cb-469f-a165-70867728950e",
        _ when type == typeof(byte[]) => ", in Base64",
        _ => "",
    };

    private static string WithoutSeparators(string name) => string.Concat(name.Trim().Split('_', '-', ' '));

    private JsonPropertyInfo? FindProperty(string field)
    {
        var candidates = _properties[WithoutSeparators(field)];
        return candidates.FirstOrDefault(property => property.Name == field) ?? candidates.FirstOrDefault();
    }

    private StreamDecodeException Missing(JsonPropertyInfo property)
    {
        var snakeCase = JsonNamingPolicy.SnakeCaseLower.ConvertName(property.Name);
        if (StreamFields.IsMetadata(snakeCase))
        {
            return new StreamDecodeException(
                $"'{eventType}' lacks the field '{property.Name}'. Use exactly this name, because '{snakeCase}' is reserved for metadata");
        }

        return new StreamDecodeException(
            $"'{eventType}' lacks the field '{snakeCase}', which must be {FormOf(property)}. "
            + "If it is optional, give its parameter a default value, such as '= null'");
    }
}
