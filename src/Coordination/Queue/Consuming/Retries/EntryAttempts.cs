using System.Diagnostics;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination.Queue;

/// <summary>The earlier deliveries of an unfinished event, as the queue stores them.</summary>
internal sealed record EntryAttempts
{
    public static readonly EntryAttempts None = new();

    /// <summary>
    /// Gets the number of failures of the handler or, after the group has given up, of its
    /// <see cref="IGiveUpHandler{T}"/>.
    /// </summary>
    public long Failures { get; init; }

    /// <summary>Gets the number of times that the queue has taken the event from a silent consumer.</summary>
    public long Crashes { get; init; }

    /// <summary>Gets the number of deliveries that an outage has interrupted.</summary>
    public int Interruptions { get; init; }

    /// <summary>
    /// Gets a value indicating whether an earlier delivery began the last try after repeated crashes, and had no
    /// result.
    /// </summary>
    public bool IsAfterLastTry { get; init; }

    /// <summary>Gets the reason why the group has given up; null if it has not.</summary>
    public GiveUpReason? GivenUp { get; init; }

    /// <summary>Gets the id of the last exception's <see cref="FailureText"/>. Only the queue in Redis sets it.</summary>
    public string? FailureId { get; init; }

    /// <summary>Gets the same for the exception after which the group has given up.</summary>
    public string? CauseId { get; init; }

    /// <summary>Gets the value for <see cref="EventContext.DeliveryCount"/>.</summary>
    [JsonIgnore]
    public long Counted => GivenUp?.Deliveries ?? Failures + Crashes + (IsAfterLastTry ? 0 : 1);

    public static EntryAttempts Parse(ReadOnlySpan<byte> record)
    {
        try
        {
            return record.IsEmpty ? None : JsonSerializer.Deserialize(record, AttemptsJson.Default.EntryAttempts) ?? None;
        }
        catch (JsonException)
        {
            // A damaged record must not stop the other events of its run.
            return None;
        }
    }

    public void WriteTo(Utf8JsonWriter json) => JsonSerializer.Serialize(json, this, AttemptsJson.Default.EntryAttempts);

    /// <summary>Records the reason, and resets the counts for the <see cref="IGiveUpHandler{T}"/>.</summary>
    public EntryAttempts GiveUp(string reason, Exception? cause)
    {
        var text = FailureText.Shorten(reason, GiveUpReason.MaxLength);
        var traceId = Activity.Current?.TraceId.ToString() ?? "";
        return new EntryAttempts { GivenUp = new GiveUpReason(text, traceId, Counted) { Cause = cause } };
    }
}

/// <summary>The details that the dead letter of an event will have.</summary>
/// <param name="Text">The reason.</param>
/// <param name="TraceId">The trace of the last delivery; empty if there is none.</param>
/// <param name="Deliveries">The value of <see cref="EventContext.DeliveryCount"/> when the group gave up.</param>
internal sealed record GiveUpReason(string Text, string TraceId, long Deliveries)
{
    public const int MaxLength = 400;

    /// <inheritdoc cref="DeadLetter.IsCompensated"/>
    public bool IsCompensated { get; init; }

    /// <summary>Gets the last exception of the handler; null if it is unknown, or if Redis already has its text.</summary>
    [JsonIgnore]
    public Exception? Cause { get; init; }
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web, DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(EntryAttempts))]
internal sealed partial class AttemptsJson : JsonSerializerContext;
