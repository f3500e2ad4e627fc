using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>A name that an enum in an event does not have.</summary>
/// <param name="Name">The name as the publisher has written it.</param>
/// <param name="Enums">The number of the event's enums that must have this name. Other enums in the event may already have it.</param>
internal sealed record NewEnumMember(string Name, int Enums);

/// <summary>Tells a new member of an enum from a malformed value. Safe for concurrent use.</summary>
/// <remarks>
/// The exception of System.Text.Json names neither the enum nor the value. This class therefore reads an event that has failed
/// once more, with a wrapper around the converter of each enum.
/// </remarks>
internal sealed class EnumMembers : JsonConverterFactory
{
    private const int MaxNameLength = 200;

    private readonly ConcurrentQueue<IEnumReader> _readers = [];
    private readonly JsonSerializerOptions _original;
    private readonly JsonTypeInfo _wrapped;

    public EnumMembers(JsonTypeInfo json)
    {
        _original = json.Options;
        var options = new JsonSerializerOptions(_original)
        {
            TypeInfoResolver = _original.TypeInfoResolver!.WithAddedModifier(WrapConvertersOfProperties),
        };
        options.Converters.Insert(0, this);
        options.MakeReadOnly();

        _wrapped = options.GetTypeInfo(json.Type);

        // This creates the converters of all types that the event can contain.
        JsonContracts.Within(_wrapped);
    }

    private interface IEnumReader
    {
        bool Accepts(string name);
    }

    /// <summary>Returns the member that makes an event unreadable; null if the event has another fault.</summary>
    public NewEnumMember? FindNew(ReadOnlySpan<byte> json)
    {
        try
        {
            JsonSerializer.Deserialize(json, _wrapped);
            return null;
        }
        catch (UnknownNameException e) when (CanBeName(e.Name))
        {
            return new NewEnumMember(e.Name, CountEnumsWith(e.Name) + 1);
        }
        catch (Exception)
        {
            return null;
        }
    }

    public bool Knows(NewEnumMember member) => CountEnumsWith(member.Name) >= member.Enums;

    public override bool CanConvert(Type typeToConvert) => typeToConvert.IsEnum;

    public override JsonConverter CreateConverter(Type typeToConvert, JsonSerializerOptions options)
        => Wrap(typeToConvert, _original.GetConverter(typeToConvert));

    // In the field of a stream entry, a Boolean, a fraction or an object also looks like a string.
    private static bool CanBeName(string text)
    {
        if (text.Length is 0 or > MaxNameLength || text is "true" or "false")
        {
            return false;
        }

        return char.IsLetter(text[0]) || text[0] == '_';
    }

    private int CountEnumsWith(string name) => _readers.Count(reader => reader.Accepts(name));

    private void WrapConvertersOfProperties(JsonTypeInfo type)
    {
        foreach (var property in type.Properties)
        {
            var valueType = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
            if (valueType.IsEnum && property.CustomConverter is { } converter)
            {
                property.CustomConverter = Wrap(property.PropertyType, converter);
            }
        }
    }

    private JsonConverter Wrap(Type type, JsonConverter converter)
    {
        var inner = converter is JsonConverterFactory factory ? factory.CreateConverter(type, _original) : converter;
        var wrapper = Activator.CreateInstance(typeof(EnumReader<>).MakeGenericType(type), inner, _original)!;
        _readers.Enqueue((IEnumReader)wrapper);
        return (JsonConverter)wrapper;
    }

    private sealed class EnumReader<T>(JsonConverter<T> inner, JsonSerializerOptions original) : JsonConverter<T>, IEnumReader
    {
        public bool Accepts(string name)
        {
            var reader = new Utf8JsonReader(JsonSerializer.SerializeToUtf8Bytes(name));
            reader.Read();
            try
            {
                inner.Read(ref reader, typeof(T), original);
                return true;
            }
            catch (Exception)
            {
                // A converter of the application can throw any exception.
                return false;
            }
        }

        public override T? Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
        {
            ThrowIfUnknown(ref reader);
            return inner.Read(ref reader, typeToConvert, original);
        }

        public override T ReadAsPropertyName(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
        {
            ThrowIfUnknown(ref reader);
            return inner.ReadAsPropertyName(ref reader, typeToConvert, original);
        }

        public override void Write(Utf8JsonWriter writer, T value, JsonSerializerOptions options) => inner.Write(writer, value, original);

        private void ThrowIfUnknown(ref Utf8JsonReader reader)
        {
            var isText = reader.TokenType is JsonTokenType.String or JsonTokenType.PropertyName;
            if (isText && reader.GetString() is { } name && !Accepts(name))
            {
                throw new UnknownNameException(name);
            }
        }
    }

    private sealed class UnknownNameException(string name) : Exception
    {
        public string Name => name;
    }
}
