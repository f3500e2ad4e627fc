using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>Stream entries. Any client with permission to append can add any content.</summary>
internal sealed class StreamEntryTarget : IFuzzTarget
{
    private const string EntryId = "1764406800000-0";

    public string Name => "stream-entry";

    public void Read(byte[] input)
    {
        var fields = StreamFields.Unpack(Fields.Of(input));
        StreamFields.OccurredAtOf(EntryId, fields);
        var recorded = RecordedEvent.From([new StreamEntry(EntryId, fields)])[0];
        Decode(Topics.OrderPlaced, recorded, fields);
        Decode(Topics.Email, recorded, fields);
    }

    private static void Decode<T>(StreamTopic<T> topic, RecordedEvent recorded, NameValueEntry[] fields)
        where T : class
    {
        try
        {
            var value = topic.Decode(fields);
            recorded.TryDecode(topic, out _);
            List<RedisValue> written = [];
            StreamFields.AddMetadata(written, "1", topic.EventType, topic.SchemaVersion, DateTimeOffset.UnixEpoch);
            topic.Encode(value, written);
            var again = topic.Decode([.. written.Chunk(2).Select(pair => new NameValueEntry(pair[0], pair[1]))]);
            FindingException.ThrowUnlessSame(JsonSerializer.Serialize(value), JsonSerializer.Serialize(again));
        }
        catch (StreamDecodeException)
        {
            // The consumer moves such an entry to the dead letters.
        }
    }
}
