using System.Text.Json;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

[JsonSourceGenerationOptions(
    JsonSerializerDefaults.Web,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(SagaMessage))]
[JsonSerializable(typeof(SagaRecord))]
[JsonSerializable(typeof(KeptSignal))]
[JsonSerializable(typeof(StoredResult))]
internal sealed partial class SagaJson : JsonSerializerContext;

/// <summary>Stores each entry of a timeline as an array, because each commit of a saga writes all entries again.</summary>
/// <remarks>The items are the time in Unix milliseconds, the step, the text and, if it has changed, the id of the trace.</remarks>
internal sealed class TimelineConverter : JsonConverter<List<SagaEntry>>
{
    public override List<SagaEntry> Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
    {
        List<SagaEntry> timeline = [];
        string? traceId = null;
        foreach (var items in JsonElement.ParseValue(ref reader).EnumerateArray())
        {
            if (items.GetArrayLength() > 3)
            {
                traceId = items[3].GetString();
            }

            var at = DateTimeOffset.FromUnixTimeMilliseconds(items[0].GetInt64());
            timeline.Add(new SagaEntry(at, items[1].GetString(), items[2].GetString()!, traceId));
        }

        return timeline;
    }

    public override void Write(Utf8JsonWriter writer, List<SagaEntry> value, JsonSerializerOptions options)
    {
        string? traceId = null;
        writer.WriteStartArray();
        foreach (var entry in value)
        {
            writer.WriteStartArray();
            writer.WriteNumberValue(entry.At.ToUnixTimeMilliseconds());
            writer.WriteStringValue(entry.Step);
            writer.WriteStringValue(entry.Text);
            if (entry.TraceId != traceId)
            {
                traceId = entry.TraceId;
                writer.WriteStringValue(traceId);
            }

            writer.WriteEndArray();
        }

        writer.WriteEndArray();
    }
}
