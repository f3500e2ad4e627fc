using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using System.Text.RegularExpressions;
using System.Text.Unicode;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Converts an event to the fields of a stream entry, and back.</summary>
/// <remarks>
/// <para>
/// Each property becomes a readable field: strings are stored unchanged, and other values as JSON. Some values would be ambiguous as text,
/// such as null, or the string "5" in a property that can also hold a number. These values are stored in the field
/// <see cref="StreamFields.Json"/>, together with properties that are not in the JSON contract.
/// </para>
/// <para>
/// Immutable and safe for concurrent use.
/// </para>
/// </remarks>
internal sealed partial class EventEncoding
{
    /// <summary>
    /// The maximum number of readable fields. Scripts can append only about 4,000 fields, so further properties go to
    /// <see cref="StreamFields.Json"/>.
    /// </summary>
    private const int MaxReadableFields = 500;

    private const int MaxLengthOnStack = 128;

    // System.Text.Json does not distinguish these types from strings, but their JSON is usually a number, an object or an array.
    private static readonly HashSet<Type> s_json =
    [
        typeof(Half), typeof(Int128), typeof(UInt128), typeof(JsonElement), typeof(JsonDocument), typeof(JsonNode),
        typeof(JsonObject), typeof(JsonArray), typeof(JsonValue),
    ];

    private readonly string _eventType;
    private readonly int _version;
    private readonly HashSet<string> _subtypes = [""];
    private readonly JsonTypeInfo _json;
    private readonly Dictionary<string, Property> _properties;
    private readonly Dictionary<string, Property>.AlternateLookup<ReadOnlySpan<char>> _propertiesBySpan;
    private readonly PlainBinding? _plain;
    private readonly Lazy<EnumMembers> _enums;

    /// <exception cref="ArgumentException">
    /// The JSON contract describes an array, or a property has the name of a metadata field.
    /// </exception>
    public EventEncoding(string eventType, int version, JsonTypeInfo json, bool acceptsPlainEntries = false)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(eventType);
        if (json.Kind == JsonTypeInfoKind.Enumerable)
        {
            throw new ArgumentException($"The event '{eventType}' must be a JSON object, not an array.", nameof(json));
        }

        if (json.Properties.FirstOrDefault(p => StreamFields.IsMetadata(p.Name)) is { } clashing)
        {
            throw new ArgumentException(
                $"The name of the property '{clashing.Name}' is reserved for metadata. Rename it.", nameof(json));
        }

        _eventType = eventType;
        _version = version;
        _json = json;
        _plain = acceptsPlainEntries ? new PlainBinding(eventType, json) : null;
        _enums = new(() => new EnumMembers(json));
        foreach (var subtype in JsonContracts.Within(json).SelectMany(SubtypesOf))
        {
            _subtypes.Add(UnusedNameFor(subtype));
        }

        _properties = json.Properties
            .Where(property => !property.IsExtensionData)
            .Select((property, position) => new Property(property.Name, position, FormOf(property.PropertyType)))
            .ToDictionary(property => property.Name);
        _propertiesBySpan = _properties.GetAlternateLookup<ReadOnlySpan<char>>();
    }

    /// <summary>Specifies how a property is written as text.</summary>
    private enum Form
    {
        Json,
        Text,
        NameOrNumber,
    }

    public JsonTypeInfo Json => _json;

    /// <summary>Converts the JSON of an event to alternating names and values, and adds them to <paramref name="fields"/>.</summary>
    /// <exception cref="InvalidOperationException">The event is not written as a JSON object.</exception>
    public void Encode(ReadOnlyMemory<byte> json, List<RedisValue> fields)
    {
        using var document = JsonDocument.Parse(json, new JsonDocumentOptions { MaxDepth = int.MaxValue });
        var root = document.RootElement;
        if (root.ValueKind != JsonValueKind.Object)
        {
            throw new InvalidOperationException($"The event '{_eventType}' is not a JSON object.");
        }

        List<JsonProperty> others = [];
        var maxCount = fields.Count + (2 * MaxReadableFields);
        foreach (var member in root.EnumerateObject())
        {
            if (fields.Count < maxCount
                && _properties.TryGetValue(member.Name, out var property)
                && ReadableText(member.Value, property.Form) is { } text)
            {
                fields.AddRange(property.Raw, text);
                continue;
            }

            others.Add(member);
        }

        if (others.Count > 0)
        {
            fields.AddRange(StreamFields.RawJson, JsonField.Format(others, StoredJson.DiscriminatorOf(_json)));
        }
    }

    /// <inheritdoc cref="EventType.Decode"/>
    public object Decode(NameValueEntry[] fields, UnknownFields? unknown = null)
    {
        var isOwn = StreamFields.IsOwn(fields);
        var jsonProperties = ReadJsonField(fields);
        Dictionary<string, NameValueEntry>? bound = null;
        string? writing = null;
        using var scratch = JsonScratch.Rent();
        try
        {
            bound = isOwn ? null : _plain?.Bind(fields, jsonProperties);
            var writer = scratch.Writer;
            writer.WriteStartObject();

            // The properties in StreamFields.Json come first. The field may include the type discriminator of a derived type, which
            // System.Text.Json expects before all other properties.
            ThrowIfUnknownSubtype(fields, jsonProperties);
            foreach (var property in jsonProperties)
            {
                property.WriteTo(writer);
            }

            if (bound is null)
            {
                WriteFields(writer, fields, unknown);
            }
            else
            {
                WriteBound(writer, bound, ref writing);
            }

            writer.WriteEndObject();
            writer.Flush();
            if (!isOwn)
            {
                PlainValues.Check(scratch.Written, _json);
            }

            var value = JsonSerializer.Deserialize(scratch.Written.Span, _json)
                ?? throw new StreamDecodeException($"'{_eventType}' is empty");
            unknown?.Examine(scratch.Written.Span, JsonSerializer.SerializeToUtf8Bytes(value, _json));
            return value;
        }
        catch (Exception e) when (IsInvalidData(e))
        {
            // In another program's entry, an unknown name is more likely a mistake than a new member.
            if (isOwn && _enums.Value.FindNew(scratch.Written.Span) is { } member)
            {
                throw new StreamDecodeException($"'{_eventType}' has the unknown enum member '{member.Name}': {e.Message}")
                {
                    UnknownFormat = new EventFormat(_eventType, _version, Member: member),
                };
            }

            var unknownFormat = FormatIfUnknown(UnrecognizedSubtype().Match(e.Message).Groups[1].Value);
            if (unknownFormat is null && bound is not null && bound.TryGetValue(writing ?? PropertyOf(e), out var field))
            {
                throw _plain!.Invalid(field, e.Message);
            }

            var lacksProperty = e.Message.Contains("missing required properties", StringComparison.Ordinal);
            var remedy = lacksProperty ? " If the publisher omits a property, give its parameter a default value, such as '= null'." : "";
            throw new StreamDecodeException($"'{_eventType}' cannot be read: {e.Message}{remedy}")
            {
                UnknownFormat = unknownFormat,
            };
        }
    }

    /// <summary>Returns true if the event's type, or a property's type, has the subtype or enum member of a format.</summary>
    public bool Knows(EventFormat format) => format.Member is { } member ? _enums.Value.Knows(member) : _subtypes.Contains(format.Subtype);

    private bool IsPlainClass => _json is { Kind: JsonTypeInfoKind.Object, PolymorphismOptions: null }
        && !_json.Properties.Any(property => property.IsExtensionData);

    private EventFormat? FormatIfUnknown(string subtype)
        => subtype.Length == 0 ? null : new(_eventType, _version, UnusedNameFor(subtype));

    /// <summary>Numbers a discriminator that another class hierarchy in the event already uses.</summary>
    private string UnusedNameFor(string discriminator)
    {
        var name = discriminator;
        for (var number = 2; _subtypes.Contains(name); number++)
        {
            name = $"{discriminator} ({number})";
        }

        return name;
    }

    private static IEnumerable<string> SubtypesOf(JsonTypeInfo json)
    {
        if (UnionCases.Of(json) is { } cases)
        {
            return cases.All.Select(one => one.Name);
        }

        return json.PolymorphismOptions?.DerivedTypes.Select(type => $"{type.TypeDiscriminator}") ?? [];
    }

    // System.Text.Json names an unknown discriminator only in its message.
    [GeneratedRegex("unrecognized type discriminator id '(.*?)'\\.")]
    private static partial Regex UnrecognizedSubtype();

    /// <summary>Returns the first name in the path of a JSON error, such as <c>$.lines[0].price</c>; empty if there is none.</summary>
    private static string PropertyOf(Exception e) => (e as JsonException)?.Path?.Split('.', '[').ElementAtOrDefault(1) ?? "";

    private static bool IsInvalidData(Exception e)
        => e is JsonException or FormatException or NotSupportedException or InvalidOperationException or ArgumentException;

    private static ReadOnlySpan<byte> Utf8Of(RedisValue field)
    {
        var text = ((ReadOnlyMemory<byte>)field).Span;
        return Utf8.IsValid(text) ? text : throw new FormatException("the text is not UTF-8");
    }

    /// <summary>Writes the fields that are properties, in one pass. If several fields have one name, the first one counts.</summary>
    private void WriteFields(Utf8JsonWriter writer, NameValueEntry[] fields, UnknownFields? unknown)
    {
        Span<char> shortName = stackalloc char[MaxLengthOnStack];
        var isWritten = _properties.Count <= MaxLengthOnStack ? stackalloc bool[_properties.Count] : new bool[_properties.Count];
        foreach (var field in fields)
        {
            var raw = ((ReadOnlyMemory<byte>)field.Name).Span;
            var isShort = Encoding.UTF8.TryGetChars(raw, shortName, out var length);
            var name = isShort ? shortName[..length] : Encoding.UTF8.GetString(raw).AsSpan();
            if (StreamFields.IsMetadata(name))
            {
                continue;
            }

            if (!_propertiesBySpan.TryGetValue(name, out var property))
            {
                unknown?.AddField(name);
            }
            else if (!isWritten[property.Position])
            {
                isWritten[property.Position] = true;
                WriteReadable(writer, property, field.Value);
            }
        }
    }

    /// <summary>Writes the fields of another program. After a failure, <paramref name="writing"/> is the name of the property.</summary>
    private void WriteBound(Utf8JsonWriter writer, Dictionary<string, NameValueEntry> bound, ref string? writing)
    {
        foreach (var property in _properties.Values)
        {
            writing = property.Name;
            WriteReadable(writer, property, bound.GetValueOrDefault(property.Name).Value);
        }

        writing = null;
    }

    /// <summary>Returns the properties in the field <see cref="StreamFields.Json"/>.</summary>
    private JsonProperty[] ReadJsonField(NameValueEntry[] fields)
    {
        var json = StreamFields.Find(fields, StreamFields.RawJson);
        try
        {
            return json.IsNull ? [] : [.. JsonElement.Parse(Utf8Of(json)).EnumerateObject()];
        }
        catch (Exception e) when (IsInvalidData(e))
        {
            throw new StreamDecodeException(
                $"'{_eventType}' cannot be read, because the field '{StreamFields.Json}' is reserved for a JSON object: {e.Message}");
        }
    }

    // A class without derived types would ignore the discriminator, and be read in place of a newer subtype.
    private void ThrowIfUnknownSubtype(NameValueEntry[] fields, JsonProperty[] properties)
    {
        if (properties.Length == 0 || !IsPlainClass)
        {
            return;
        }

        var discriminator = JsonField.DiscriminatorIn(StreamFields.Find(fields, StreamFields.RawJson));
        foreach (var property in properties)
        {
            if (property.NameEquals(discriminator) && !_properties.ContainsKey(discriminator))
            {
                throw new StreamDecodeException($"'{_eventType}' has the unknown subtype '{property.Value}'")
                {
                    UnknownFormat = FormatIfUnknown(property.Value.ToString()),
                };
            }
        }
    }

    /// <summary>Returns the text for a readable field; null if <see cref="WriteReadable"/> would restore a different value.</summary>
    private static byte[]? ReadableText(JsonElement value, Form form)
    {
        if (value.ValueKind == JsonValueKind.Null)
        {
            return null;
        }

        var isString = value.ValueKind == JsonValueKind.String;
        var text = isString ? Encoding.UTF8.GetBytes(value.GetString()!) : JsonMarshal.GetRawUtf8Value(value).ToArray();
        return IsString(form, text) == isString ? text : null;
    }

    private static void WriteReadable(Utf8JsonWriter writer, Property property, RedisValue field)
    {
        if (field.IsNull)
        {
            return;
        }

        writer.WritePropertyName(property.Encoded);
        var text = Utf8Of(field);
        if (IsString(property.Form, text))
        {
            writer.WriteStringValue(text);
            return;
        }

        writer.WriteRawValue(text);
    }

    /// <summary>Returns whether the text of a readable field represents a JSON string.</summary>
    private static bool IsString(Form form, ReadOnlySpan<byte> text)
    {
        if (form != Form.NameOrNumber)
        {
            return form == Form.Text;
        }

        return !long.TryParse(text, NumberStyles.Integer, CultureInfo.InvariantCulture, out _);
    }

    /// <summary>Returns how to store a type: as plain text if its JSON is usually a string, and otherwise as JSON.</summary>
    private Form FormOf(Type type)
    {
        type = Nullable.GetUnderlyingType(type) ?? type;
        if (type.IsEnum)
        {
            return Form.NameOrNumber;
        }

        var code = Type.GetTypeCode(type);
        if (code is TypeCode.String or TypeCode.Char or TypeCode.DateTime)
        {
            return Form.Text;
        }

        if (code != TypeCode.Object || s_json.Contains(type))
        {
            return Form.Json;
        }

        return _json.Options.GetTypeInfo(type) is { Kind: JsonTypeInfoKind.None, Converter: not IUnionConverter } ? Form.Text : Form.Json;
    }

    private sealed record Property(string Name, int Position, Form Form)
    {
        public RedisValue Raw { get; } = StreamFields.Raw(Name);

        public JsonEncodedText Encoded { get; } = JsonEncodedText.Encode(Name);
    }
}
