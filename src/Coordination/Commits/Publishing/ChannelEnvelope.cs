using System.Buffers;
using System.Buffers.Text;
using System.Diagnostics;
using System.Text.Json;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>
/// Converts messages to and from JSON objects. The metadata properties have the same names as in streams, and
/// <c>data</c> contains the message itself.
/// </summary>
internal static class ChannelEnvelope
{
    private const string Data = "data";

    // The database comes first, so that a subscriber can drop a message without parsing it.
    private static ReadOnlySpan<byte> DatabasePrefix => """{"database":"""u8;

    /// <exception cref="ArgumentException">The message is too large.</exception>
    public static byte[] Write(ChannelType channel, object value, string id, Activity? context)
    {
        var buffer = new ArrayBufferWriter<byte>(256);
        using (var writer = new Utf8JsonWriter(buffer))
        {
            writer.WriteStartObject();
            if (channel.Database is { } database)
            {
                writer.WriteNumber("database", database);
            }

            writer.WriteString(StreamFields.EventId, id);
            writer.WriteString(StreamFields.EventType, channel.Name);
            context.InjectTraceContext(channel.BaggageKeys, writer.WriteString);
            writer.WritePropertyName(Data);
            var start = writer.BytesCommitted + writer.BytesPending;
            JsonSerializer.Serialize(writer, value, channel.Json);
            InputLimits.CheckValue(writer.BytesCommitted + writer.BytesPending - start, "message", channel.Name);
            writer.WriteEndObject();
        }

        return buffer.WrittenSpan.ToArray();
    }

    /// <summary>Returns whether a service in another database has sent a message. Redis shares its channels among all databases.</summary>
    public static bool IsOfOtherDatabase(ChannelType channel, ReadOnlyMemory<byte> payload)
    {
        if (channel.Database is not { } own || !payload.Span.StartsWith(DatabasePrefix))
        {
            return false;
        }

        return Utf8Parser.TryParse(payload.Span[DatabasePrefix.Length..], out int database, out _) && database != own;
    }

    /// <exception cref="StreamDecodeException">The payload is not a valid message for this channel.</exception>
    public static (object Message, string Id, ActivityContext Publisher, string? Baggage) Read(
        ChannelType channel,
        ReadOnlyMemory<byte> payload)
    {
        try
        {
            using var document = JsonDocument.Parse(payload);
            var root = document.RootElement;
            var type = ReadText(root, StreamFields.EventType);
            if (type != channel.Name)
            {
                throw new StreamDecodeException($"unknown message type '{type}'");
            }

            var value = root.GetProperty(Data).Deserialize(channel.Json)
                ?? throw new StreamDecodeException("the message is empty");
            var traceParent = ReadText(root, StreamFields.TraceParent);
            var traceState = ReadText(root, StreamFields.TraceState);
            ActivityContext.TryParse(traceParent, traceState, isRemote: true, out var context);
            return (value, ReadText(root, StreamFields.EventId) ?? "", context, ReadText(root, TraceBaggage.Field));
        }
        catch (Exception e) when (e is JsonException
            or KeyNotFoundException
            or InvalidOperationException
            or NotSupportedException
            or FormatException)
        {
            throw new StreamDecodeException($"'{channel.Name}' cannot be read: {e.Message}");
        }
    }

    private static string? ReadText(JsonElement root, string name)
        => root.TryGetProperty(name, out var value) && value.ValueKind == JsonValueKind.String
            ? value.GetString()
            : null;
}
