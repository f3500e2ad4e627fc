using System.Globalization;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>
/// Rejects the values of another program that the serializer would accept with a wrong meaning, such as "30" as 30 days. The rules
/// are the same at every depth of an event. The serializer rejects all other wrong values itself.
/// </summary>
internal static class PlainValues
{
    /// <exception cref="JsonException">A value is wrong. The exception contains its JSON path.</exception>
    public static void Check(ReadOnlyMemory<byte> json, JsonTypeInfo contract)
    {
        using var document = JsonDocument.Parse(json, new JsonDocumentOptions { MaxDepth = contract.Options.MaxDepth });
        CheckValue(document.RootElement, new Place("$", contract.Type, contract.Options));
    }

    /// <summary>Returns the property that the serializer fills from a JSON name; null if there is none.</summary>
    public static JsonPropertyInfo? FindProperty(JsonTypeInfo contract, string name)
    {
        var comparison = contract.Options.PropertyNameCaseInsensitive ? StringComparison.OrdinalIgnoreCase : StringComparison.Ordinal;
        return contract.Properties.FirstOrDefault(property => !property.IsExtensionData && property.Name.Equals(name, comparison));
    }

    private static void CheckValue(JsonElement value, Place place)
    {
        if (value.ValueKind != JsonValueKind.Null && place.Cases is { } cases)
        {
            var (found, content) = cases.Find(value);
            CheckValue(content, place with { DeclaredType = found.Json.Type });
            return;
        }

        switch (value.ValueKind)
        {
            case JsonValueKind.Null when place.ForbidsNull():
                throw place.Fault("must not be null");
            case JsonValueKind.String or JsonValueKind.Number:
                CheckText(value.ToString().Trim(), place);
                break;
            case JsonValueKind.Array when place.Contract is { Kind: JsonTypeInfoKind.Enumerable } list:
                CheckItems(value, list, place);
                break;
            case JsonValueKind.Object when place.Contract is { Kind: JsonTypeInfoKind.Dictionary } dictionary:
                CheckDictionary(value, dictionary, place);
                break;
            case JsonValueKind.Object when place.Contract is { Kind: JsonTypeInfoKind.Object } contract:
                CheckProperties(value, SubtypeOf(value, contract), place);
                break;
        }
    }

    private static void CheckItems(JsonElement list, JsonTypeInfo contract, Place place)
    {
        foreach (var (index, item) in list.EnumerateArray().Index())
        {
            CheckValue(item, place.Item(index, contract.ElementType!));
        }
    }

    private static void CheckDictionary(JsonElement dictionary, JsonTypeInfo contract, Place place)
    {
        HashSet<string> keys = [];
        foreach (var (index, member) in dictionary.EnumerateObject().Index())
        {
            // A key can be personal data, so the path contains its position instead.
            var key = place.Item(index, contract.KeyType!);
            if (!keys.Add(member.Name))
            {
                throw key.Fault("is repeated");
            }

            CheckText(member.Name.Trim(), key);
            CheckValue(member.Value, place.Item(index, contract.ElementType!));
        }
    }

    private static void CheckProperties(JsonElement value, JsonTypeInfo contract, Place owner)
    {
        HashSet<JsonPropertyInfo> seen = [];
        foreach (var member in value.EnumerateObject())
        {
            if (FindProperty(contract, member.Name) is not { } property || !StoredJson.IsStored(property))
            {
                continue;
            }

            var place = new Place($"{owner.Path}.{property.Name}", property.PropertyType, owner.Options, property);
            if (!seen.Add(property))
            {
                throw place.Fault("is repeated");
            }

            CheckValue(member.Value, place);
        }
    }

    private static JsonTypeInfo SubtypeOf(JsonElement value, JsonTypeInfo contract)
    {
        if (contract.PolymorphismOptions is not { } options || !value.TryGetProperty(options.TypeDiscriminatorPropertyName, out var name))
        {
            return contract;
        }

        var subtype = options.DerivedTypes.FirstOrDefault(type => $"{type.TypeDiscriminator}" == name.ToString());
        return contract.Options.GetTypeInfo(subtype.DerivedType ?? contract.Type);
    }

    private static void CheckText(string text, Place place)
    {
        var fault = place.Type.IsEnum ? FindEnumFault(text, place.Type) : FindAmbiguity(text, place);
        if (fault is not null)
        {
            throw place.Fault(fault);
        }
    }

    private static string? FindEnumFault(string text, Type type)
    {
        if (type.IsDefined(typeof(FlagsAttribute), inherit: false))
        {
            return null;
        }

        if (text.Contains(',', StringComparison.Ordinal))
        {
            return "must be one name";
        }

        var isUndefined = Enum.TryParse(type, text, out var value) && !Enum.IsDefined(type, value);
        return isUndefined ? $"is not a value of {type.Name}" : null;
    }

    /// <summary>Finds a text that the serializer would read as a local time, as days, or as infinity.</summary>
    private static string? FindAmbiguity(string text, Place place)
    {
        if (place.HasConverter)
        {
            return null;
        }

        var type = place.Type;
        if (type == typeof(DateTimeOffset) && !HasZone(text))
        {
            return "must be a time in ISO 8601 that ends with Z or an offset";
        }

        if (type == typeof(TimeSpan) && text.Count(letter => letter == ':') != 2)
        {
            return "must have the format [d.]hh:mm:ss";
        }

        return Overflows(text, type) ? "is too large" : null;
    }

    private static bool Overflows(string text, Type type)
    {
        // The text "Infinity" does not count as an overflow.
        if (!text.Any(char.IsAsciiDigit))
        {
            return false;
        }

        if (type == typeof(float))
        {
            return float.TryParse(text, CultureInfo.InvariantCulture, out var single) && float.IsInfinity(single);
        }

        return type == typeof(double) && double.TryParse(text, CultureInfo.InvariantCulture, out var number) && double.IsInfinity(number);
    }

    private static bool HasZone(string time) => time.Split('T') is [_, var clock] && clock.AsSpan().ContainsAny("Z+-");

    /// <summary>The position of a value in an event.</summary>
    /// <param name="Path">The JSON path, such as <c>$.lines[0].price</c>.</param>
    /// <param name="DeclaredType">The type of the value, which may be a <see cref="Nullable{T}"/>.</param>
    /// <param name="Options">The JSON options of the event.</param>
    /// <param name="Property">The innermost property that contains the value; null if there is none.</param>
    /// <param name="Depth">The number of nested collections between that property and the value.</param>
    private sealed record Place(
        string Path,
        Type DeclaredType,
        JsonSerializerOptions Options,
        JsonPropertyInfo? Property = null,
        int Depth = 0)
    {
        public Type Type => Nullable.GetUnderlyingType(DeclaredType) ?? DeclaredType;

        /// <summary>Gets a value indicating whether a converter of the application defines the format of the value.</summary>
        public bool HasConverter => Property?.CustomConverter is not null || Options.Converters.Any(other => other.CanConvert(Type));

        /// <summary>Gets the JSON contract of the value; null if its format is unknown.</summary>
        public JsonTypeInfo? Contract => HasConverter ? null : Options.GetTypeInfo(Type);

        /// <summary>Gets the cases of the value; null if it is not a union.</summary>
        public UnionCases? Cases
            => Property?.CustomConverter is null && Union.Of(Type) is not null ? UnionCases.Of(Options.GetTypeInfo(Type)) : null;

        public Place Item(int index, Type type) => new($"{Path}[{index}]", type, Options, Property, Depth + 1);

        public JsonException Fault(string reason) => new($"{Path} {reason}", Path, lineNumber: null, bytePositionInLine: null);

        public bool ForbidsNull()
        {
            // The serializer would create a union without a case.
            if (Union.OfStruct(DeclaredType) is not null)
            {
                return true;
            }

            // The serializer knows which other value types can be null.
            if (DeclaredType.IsValueType || Property is null)
            {
                return false;
            }

            if (Depth == 0)
            {
                return !Property.IsSetNullable;
            }

            // The JSON contract does not describe whether the items of a collection can be null.
            var nullability = Property.AttributeProvider switch
            {
                PropertyInfo property => new NullabilityInfoContext().Create(property),
                FieldInfo field => new NullabilityInfoContext().Create(field),
                _ => null,
            };
            for (var level = 0; level < Depth; level++)
            {
                nullability = nullability?.ElementType ?? nullability?.GenericTypeArguments.LastOrDefault();
            }

            return nullability?.Type == DeclaredType && nullability.ReadState == NullabilityState.NotNull;
        }
    }
}
