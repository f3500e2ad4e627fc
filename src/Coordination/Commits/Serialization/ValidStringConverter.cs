using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Refuses half of a surrogate pair, which the serializer would silently replace with U+FFFD.</summary>
internal sealed class ValidStringConverter : JsonConverter<string>
{
    private static readonly UTF8Encoding s_strict
        = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

    public override string? Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
        => reader.GetString();

    public override string ReadAsPropertyName(
        ref Utf8JsonReader reader,
        Type typeToConvert,
        JsonSerializerOptions options)
        => reader.GetString()!;

    public override void Write(Utf8JsonWriter writer, string value, JsonSerializerOptions options)
    {
        ThrowIfInvalid(value);
        writer.WriteStringValue(value);
    }

    public override void WriteAsPropertyName(Utf8JsonWriter writer, string value, JsonSerializerOptions options)
    {
        ThrowIfInvalid(value);
        JsonMetadataServices.StringConverter.WriteAsPropertyName(writer, value, options);
    }

    private static void ThrowIfInvalid(string value)
    {
        try
        {
            s_strict.GetByteCount(value);
        }
        catch (EncoderFallbackException e)
        {
            throw new InvalidOperationException(
                $"JSON cannot restore a string that has half of a surrogate pair at index {e.Index}. "
                + "If you shorten a text, cut it between two characters.");
        }
    }
}
