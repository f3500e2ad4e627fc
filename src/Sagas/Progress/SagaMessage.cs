using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

[JsonConverter(typeof(JsonStringEnumConverter<SagaCommand>))]
internal enum SagaCommand
{
    /// <summary>The saga has sent this to itself, to do its next work.</summary>
    Continue = 1,
    Start,
    Signal,
    Cancel,
    Retry,
    Skip,
    Abort,
}

/// <summary>The event that makes a saga act.</summary>
/// <param name="SagaId">The id of the saga.</param>
/// <param name="Command">The kind of the message.</param>
/// <param name="Tag">A random text. The message continues the saga for as long as that has the same tag.</param>
internal sealed record SagaMessage(string SagaId, SagaCommand Command, string Tag)
{
    public static Schema Schema { get; } = new(typeof(SagaMessage), SagaJson.Default.Options);

    /// <summary>Gets the hashed id of a signal; null if the sender has given none, so that the tag identifies the signal.</summary>
    public string? SignalId { get; init; }

    /// <summary>Gets the position at which an operator wants to retry, skip or abort.</summary>
    public SeenPosition Seen { get; init; }

    /// <summary>Gets a value indicating whether a start becomes a dead letter if its id is in use.</summary>
    public bool MustBeNew { get; init; }

    public string? Reason { get; init; }

    public SagaPayload? Payload { get; init; }

    /// <summary>Gets the headers of a start or a signal. Its entry stores them like those of any event.</summary>
    [JsonIgnore]
    public IReadOnlyDictionary<string, string>? Headers { get; init; }

    public static SagaMessage Create(string id, SagaCommand command) => new(id, command, SagaRecord.NewTag());
}

/// <summary>The <see cref="SagaRecord.Visit"/> and the <see cref="SagaRecord.Calls"/> that an operator has seen.</summary>
internal readonly record struct SeenPosition(int Visit, int Calls);

/// <summary>A signal or the first state of a saga. It has the rules and versions of a record.</summary>
internal sealed record SagaPayload(string Type, string Shape, int Version, JsonElement Value)
{
    public static SagaPayload Of(RecordType type, object value)
        => new(type.Name, type.Shape, type.Options.Version, JsonElement.Parse(type.Serialize(value)));

    public ReadOnlySpan<byte> GetJson() => JsonMarshal.GetRawUtf8Value(Value);

    public StoredRecord ToRecord() => new(Shape, Version, Memberships: "", GetJson().ToArray());
}
