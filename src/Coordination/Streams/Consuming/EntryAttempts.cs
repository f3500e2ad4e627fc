using System.Text.Json;
using System.Text.Json.Serialization;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>The history of one pending entry. It is the only state of an entry that survives a crash.</summary>
/// <remarks>
/// Redis counts each delivery, and the consumer records each one that has ended. The difference is the number of
/// crashes. An entry that succeeds in its first delivery never gets a record.
/// </remarks>
internal sealed record EntryAttempts
{
    public static readonly EntryAttempts First = new() { Deliveries = 1 };

    /// <summary>Gets the number of deliveries that Redis has counted.</summary>
    [JsonIgnore]
    public long Deliveries { get; init; }

    /// <summary>Gets the number of deliveries that had a result. <c>release-unstarted.lua</c> reads it too.</summary>
    public long Ended { get; init; }

    /// <summary>
    /// Gets the number of failures of the handler or, after the group has given up, of its
    /// <see cref="IGiveUpHandler{T}"/>.
    /// </summary>
    public long Failures { get; init; }

    /// <summary>Gets the number of deliveries that an outage has interrupted.</summary>
    public int Interruptions { get; init; }

    /// <summary>
    /// Gets a value indicating whether an earlier delivery began the last try after repeated crashes, and had no
    /// result.
    /// </summary>
    public bool IsAfterLastTry { get; init; }

    /// <summary>Gets the reason why the group has given up; null if it has not.</summary>
    public GiveUpReason? GivenUp { get; init; }

    /// <summary>Gets the number of deliveries without a result: the current one, and those that crashed.</summary>
    [JsonIgnore]
    public long Open => Deliveries - Ended;

    /// <summary>Gets the value for <see cref="EventContext.DeliveryCount"/>.</summary>
    [JsonIgnore]
    public long Counted => GivenUp?.Deliveries ?? Failures + Open - (IsAfterLastTry ? 1 : 0);

    /// <summary>Combines the delivery count of Redis with the stored record, which is null if there is none.</summary>
    public static EntryAttempts Parse(long deliveries, RedisValue record)
    {
        if (record.IsNull)
        {
            return First with { Deliveries = deliveries };
        }

        try
        {
            var stored = JsonSerializer.Deserialize((byte[])record!, AttemptsJson.Default.EntryAttempts);
            return (stored ?? First) with { Deliveries = deliveries };
        }
        catch (JsonException)
        {
            // A damaged record must not stop the entries that were claimed with it.
            return First with { Deliveries = deliveries };
        }
    }

    public byte[] ToRecord() => JsonSerializer.SerializeToUtf8Bytes(this, AttemptsJson.Default.EntryAttempts);

    /// <summary>Ends the current delivery without counting it as a failure or a crash.</summary>
    public EntryAttempts End() => this with { Ended = Ended + 1 };

    /// <summary>
    /// Resets the counts for the <see cref="IGiveUpHandler{T}"/>, whose first call belongs to the current delivery.
    /// </summary>
    public EntryAttempts GiveUp(string reason, Exception? cause)
    {
        return new()
        {
            Deliveries = Deliveries,
            Ended = Deliveries - 1,
            GivenUp = new GiveUpReason(reason, DeliveryRules.Describe(cause, GiveUpReason.MaxStackTrace), Counted),
        };
    }

    /// <summary>
    /// Returns the history for the next delivery: the stored one, or this one if an outage kept it from being stored.
    /// </summary>
    public EntryAttempts ContinueWith(EntryAttempts stored)
    {
        if (stored.Ended >= Ended)
        {
            return stored;
        }

        return this with { Deliveries = stored.Deliveries, Ended = stored.Deliveries - Open - 1 };
    }
}

/// <summary>The details that the dead letter of an event will have.</summary>
/// <param name="Text">The reason.</param>
/// <param name="StackTrace">The last exception of the handler; empty if it is unknown.</param>
/// <param name="Deliveries">The value of <see cref="EventContext.DeliveryCount"/> when the group gave up.</param>
internal sealed record GiveUpReason(string Text, string StackTrace, long Deliveries)
{
    public const int MaxStackTrace = 16_000;
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web, DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(EntryAttempts))]
internal sealed partial class AttemptsJson : JsonSerializerContext;
