using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

[JsonConverter(typeof(JsonStringEnumConverter<ProcessCommand>))]
internal enum ProcessCommand
{
    /// <summary>The process has sent this to itself, to do its next work.</summary>
    Continue = 1,
    Start,
    Signal,
    Cancel,
    Retry,
    Skip,
}

/// <summary>The event that makes a process act.</summary>
internal sealed record ProcessMessage(string ProcessId, ProcessCommand Command)
{
    public static Schema Schema { get; } = new(typeof(ProcessMessage), ProcessJson.Default.Options);

    /// <summary>
    /// Gets the <see cref="ProcessRecord.Tag"/> to continue from, the <see cref="ProcessRecord.Seed"/> of a start, or the
    /// hashed id of a signal.
    /// </summary>
    public string? Tag { get; init; }

    /// <summary>Gets the <see cref="ProcessRecord.Visit"/> that an operator wants to retry or skip.</summary>
    public int Visit { get; init; }

    public string? Reason { get; init; }

    public ProcessPayload? Payload { get; init; }
}

/// <summary>A signal or the first state of a process. It has the rules and versions of a record.</summary>
internal sealed record ProcessPayload(string Type, string Shape, int Version, JsonElement Value)
{
    public static ProcessPayload Of(RecordType type, object value)
        => new(type.Name, type.Shape, type.Options.Version, JsonElement.Parse(type.Serialize(value)));

    public StoredRecord ToRecord() => new(Shape, Version, Memberships: "", JsonMarshal.GetRawUtf8Value(Value).ToArray());
}

[JsonSourceGenerationOptions(
    JsonSerializerDefaults.Web,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(ProcessMessage))]
[JsonSerializable(typeof(ProcessRecord))]
internal sealed partial class ProcessJson : JsonSerializerContext;
