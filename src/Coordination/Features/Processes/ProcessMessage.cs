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
    Abort,
}

/// <summary>The event that makes a process act.</summary>
/// <param name="ProcessId">The id of the process.</param>
/// <param name="Command">The kind of the message.</param>
/// <param name="Tag">A random text. The message continues the process for as long as that has the same tag.</param>
internal sealed record ProcessMessage(string ProcessId, ProcessCommand Command, string Tag)
{
    public static Schema Schema { get; } = new(typeof(ProcessMessage), ProcessJson.Default.Options);

    /// <summary>Gets the hashed id of a signal; null if the sender has given none, so that the tag identifies the signal.</summary>
    public string? SignalId { get; init; }

    /// <summary>Gets the position at which an operator wants to retry, skip or abort.</summary>
    public SeenPosition Seen { get; init; }

    public string? Reason { get; init; }

    public ProcessPayload? Payload { get; init; }

    /// <summary>Gets the headers of a start or a signal. Its entry stores them like those of any event.</summary>
    [JsonIgnore]
    public IReadOnlyDictionary<string, string>? Headers { get; init; }

    public static ProcessMessage Create(string id, ProcessCommand command) => new(id, command, ProcessRecord.NewTag());
}

/// <summary>The <see cref="ProcessRecord.Visit"/> and the <see cref="ProcessRecord.Calls"/> that an operator has seen.</summary>
internal readonly record struct SeenPosition(int Visit, int Calls);

/// <summary>A signal or the first state of a process. It has the rules and versions of a record.</summary>
internal sealed record ProcessPayload(string Type, string Shape, int Version, JsonElement Value)
{
    public static ProcessPayload Of(RecordType type, object value)
        => new(type.Name, type.Shape, type.Options.Version, JsonElement.Parse(type.Serialize(value)));

    public StoredRecord ToRecord() => new(Shape, Version, Memberships: "", JsonMarshal.GetRawUtf8Value(Value).ToArray());
}
