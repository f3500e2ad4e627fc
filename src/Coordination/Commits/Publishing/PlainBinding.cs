using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using System.Text.Unicode;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Matches the fields that another program has written to the properties of an event. Immutable.</summary>
internal sealed class PlainBinding(string eventType, JsonTypeInfo json)
{
    private readonly ILookup<string, JsonPropertyInfo> _properties = json.Properties
        .Where(property => !property.IsExtensionData)
        .ToLookup(property => WithoutUnderscores(property.Name), StringComparer.OrdinalIgnoreCase);

    /// <summary>Maps the JSON names of the properties to the matching fields of an entry.</summary>
    /// <exception cref="StreamDecodeException">A required field is missing, or the serializer would accept a wrong value.</exception>
    public Dictionary<string, NameValueEntry> Bind(NameValueEntry[] fields)
    {
        var isOwn = StreamFields.HasAllMetadata(fields);
        Dictionary<string, NameValueEntry> bound = [];
        foreach (var field in fields)
        {
            // The metadata that this library writes is never the value of a property. It adds an id to each dead letter.
            var isOwnMetadata = isOwn ? StreamFields.IsMetadata(field.Name!) : field.Name == StreamFields.RawEventId;
            if (isOwnMetadata || FindProperty(field.Name!) is not { } property)
            {
                continue;
            }

            if (!bound.TryAdd(property.Name, field))
            {
                throw Invalid(field, $"it repeats the field '{bound[property.Name].Name}'");
            }

            if (!isOwn && FindFault(property, field.Value) is { } fault)
            {
                throw Invalid(field, fault);
            }
        }

        if (StreamFields.Find(fields, StreamFields.RawJson).IsNull)
        {
            ThrowIfFieldIsMissing(bound);
        }

        return bound;
    }

    public StreamDecodeException Invalid(NameValueEntry field, string reason)
        => new($"the field '{field.Name}' of '{eventType}' is invalid: {reason}");

    private static string WithoutUnderscores(string name) => name.Replace("_", "", StringComparison.Ordinal);

    private static string? FindFault(JsonPropertyInfo property, RedisValue value)
    {
        if (!Utf8.IsValid(((ReadOnlyMemory<byte>)value).Span))
        {
            return "it is not UTF-8";
        }

        var type = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
        if (type == typeof(string))
        {
            return null;
        }

        var text = value.ToString().Trim();
        if (text == "null" && !property.IsSetNullable)
        {
            return "it must not be null";
        }

        var isPlainEnum = type.IsEnum && !type.IsDefined(typeof(FlagsAttribute), inherit: false);
        if (isPlainEnum && long.TryParse(text, CultureInfo.InvariantCulture, out var number))
        {
            return Enum.IsDefined(type, Enum.ToObject(type, number)) ? null : $"{type.Name} has no such value";
        }

        if (isPlainEnum && text.Contains(',', StringComparison.Ordinal))
        {
            return "it must be one name";
        }

        // A converter of the application defines its own format.
        var hasConverter = property.CustomConverter is not null || property.Options.Converters.Any(other => other.CanConvert(type));
        return hasConverter ? null : FindAmbiguity(type, text);
    }

    /// <summary>Finds a text that the serializer would read as a local time, as days, or as infinity.</summary>
    private static string? FindAmbiguity(Type type, string text)
    {
        var invariant = CultureInfo.InvariantCulture;
        if (type == typeof(DateTimeOffset) && DateTime.TryParse(text, invariant, out var time) && time.Kind == DateTimeKind.Unspecified)
        {
            return "it must end with Z or an offset";
        }

        if (type == typeof(TimeSpan) && text.Count(letter => letter == ':') != 2)
        {
            return "it must have the format [d.]hh:mm:ss";
        }

        var isFloatingPoint = type == typeof(double) || type == typeof(float);
        var limit = type == typeof(float) ? float.MaxValue : double.MaxValue;
        if (isFloatingPoint && double.TryParse(text, invariant, out var number) && Math.Abs(number) > limit)
        {
            return "it is too large";
        }

        return null;
    }

    private JsonPropertyInfo? FindProperty(string field)
    {
        var candidates = _properties[WithoutUnderscores(field)];
        return candidates.FirstOrDefault(property => property.Name == field) ?? candidates.FirstOrDefault();
    }

    private void ThrowIfFieldIsMissing(Dictionary<string, NameValueEntry> bound)
    {
        if (json.Properties.FirstOrDefault(property => property.IsRequired && !bound.ContainsKey(property.Name)) is { } missing)
        {
            var snakeCase = JsonNamingPolicy.SnakeCaseLower.ConvertName(missing.Name);
            var name = StreamFields.IsMetadata(snakeCase) ? missing.Name : snakeCase;
            throw new StreamDecodeException(
                $"'{eventType}' lacks the field '{name}'. If it is optional, give its parameter a default value, such as '= null'");
        }
    }
}
