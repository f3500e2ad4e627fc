using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Refuses half of a surrogate pair, which the serializer would silently replace with U+FFFD.</summary>
internal sealed class ValidStringConverter : JsonConverter<string>
{
    private const int SegmentLength = 16 * 1024;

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
        if (value.Length <= SegmentLength)
        {
            writer.WriteStringValue(value);
            return;
        }

        // The writer reserves three bytes for each character. For a whole text of 3 MB, each thread would keep 16 MB in its array pool.
        var rest = value.AsSpan();
        while (rest.Length > SegmentLength)
        {
            writer.WriteStringValueSegment(rest[..SegmentLength], isFinalSegment: false);
            rest = rest[SegmentLength..];
        }

        writer.WriteStringValueSegment(rest, isFinalSegment: true);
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
