using System.Text.Json;
using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>Stream entries. Any client with permission to append can add any content.</summary>
internal sealed class StreamEntryTarget : IFuzzTarget
{
    private const string EntryId = "1764406800000-0";

    private static readonly EventTypes s_types = new(new Dictionary<Type, EventOptions>(),
        new(JsonSerializerOptions.Web) { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower }, TimeSpan.MaxValue, []);

    public string Name => "stream-entry";

    public void Read(byte[] input)
    {
        var fields = StreamFields.Unpack(Fields.Of(input));
        StreamFields.OccurredAtOf(EntryId, fields);
        Decode(s_types.Of(typeof(OrderPlaced)), fields);
        Decode(s_types.Of(typeof(EmailRequested)), fields);
    }

    private static void Decode(EventType type, NameValueEntry[] fields)
    {
        try
        {
            var value = type.Decode(fields);
            var written = type.Encode(value, "1", DateTimeOffset.UnixEpoch, StreamFields.HeadersOf(fields), span: null);
            var again = type.Decode([.. written.Chunk(2).Select(pair => new NameValueEntry(pair[0], pair[1]))]);
            FindingException.ThrowUnlessSame(JsonSerializer.Serialize(value), JsonSerializer.Serialize(again));
        }
        catch (StreamDecodeException)
        {
            // The consumer moves such an entry to the dead letters.
        }
    }

    [RedisName("order-placed")]
    private sealed record OrderPlaced(string OrderId, string UserId, decimal TotalCost, IReadOnlyList<Line> Lines);

    private sealed record Line(string Sku, int Quantity, decimal UnitPrice);

    [RedisName("email-requested")]
    private sealed record EmailRequested(string Recipient, string Subject, string Body, string? OrderId);
}
