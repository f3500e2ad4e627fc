using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

internal interface IUnionConverter
{
    /// <exception cref="InvalidOperationException">JSON could not tell the cases apart.</exception>
    UnionCases Cases { get; }
}

/// <summary>Stores a union with the name of its case.</summary>
/// <remarks>System.Text.Json writes no name, so it cannot tell two classes with the same properties apart.</remarks>
internal sealed class UnionConverter : JsonConverterFactory
{
    public override bool CanConvert(Type typeToConvert)
        => Union.Of(typeToConvert) is not null && !typeToConvert.IsDefined(typeof(JsonConverterAttribute), inherit: false);

    public override JsonConverter CreateConverter(Type typeToConvert, JsonSerializerOptions options)
        => (JsonConverter)Activator.CreateInstance(typeof(Converter<>).MakeGenericType(typeToConvert), options)!;

    private sealed class Converter<T>(JsonSerializerOptions json) : JsonConverter<T>, IUnionConverter
    {
        private readonly Union _union = Union.Of(typeof(T))!;

        // A case may contain the union again, so its contract cannot be created before this converter exists.
        public UnionCases Cases => field ??= new UnionCases(typeof(T), json);

        public override T? Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
        {
            if (reader.TokenType == JsonTokenType.Null)
            {
                return default;
            }

            // A JsonDocument would copy the JSON once for each level of a nested union.
            var content = reader;
            var found = Cases.Find(ref content);
            var value = JsonSerializer.Deserialize(ref content, found.Json);

            // The serializer has buffered the whole value before it calls a converter, so this succeeds.
            reader.TrySkip();
            return value is null ? default : (T)_union.Wrap(value);
        }

        public override void Write(Utf8JsonWriter writer, T value, JsonSerializerOptions options)
        {
            if (_union.Unwrap(value!) is not { } content)
            {
                writer.WriteNullValue();
                return;
            }

            var found = Cases.Find(content);
            if (found.Form == CaseForm.Wrapped)
            {
                writer.WriteStartObject();
                writer.WriteString(StoredJson.Discriminator, found.Name);
                writer.WritePropertyName(UnionCases.ValueProperty);
                JsonSerializer.Serialize(writer, content, found.Json);
                writer.WriteEndObject();
                return;
            }

            ThrowIfReadAsOtherCase(content, found);
            JsonSerializer.Serialize(writer, content, found.Json);
        }

        // A converter or an option can write a number as a string, for example.
        private static void ThrowIfReadAsOtherCase(object content, UnionCase found)
        {
            if (found is not { Form: CaseForm.Plain, Json.Kind: JsonTypeInfoKind.None })
            {
                return;
            }

            var kind = JsonSerializer.SerializeToElement(content, found.Json).ValueKind;
            if (UnionCases.NameOf(kind) != found.Name)
            {
                throw new InvalidOperationException(
                    $"The union {typeof(T)} would not restore this {found.Json.Type.Name}, because its JSON is of the kind {kind}. "
                    + "Wrap that case in a record that has a [RedisName].");
            }
        }
    }
}
