using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>Messages on a pub/sub channel. Any client with permission to publish can send any content.</summary>
internal sealed partial class ChannelMessageTarget : IFuzzTarget
{
    private static readonly ChannelType s_topic = new("order-changed", 1, ChannelJson.Default.OrderChanged);

    public string Name => "channel-message";

    public void Read(byte[] input)
    {
        try
        {
            var (message, id, _, _) = ChannelEnvelope.Read(s_topic, input);
            var written = ChannelEnvelope.Write(s_topic, message, id, null);
            FindingException.ThrowUnlessSame(message, ChannelEnvelope.Read(s_topic, written).Message);
        }
        catch (StreamDecodeException)
        {
            // The library counts and skips such a message.
        }
    }

    [RedisName("order-changed")]
    internal sealed record OrderChanged(string OrderId);

    [JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
        RespectNullableAnnotations = true, RespectRequiredConstructorParameters = true)]
    [JsonSerializable(typeof(OrderChanged))]
    private sealed partial class ChannelJson : JsonSerializerContext;
}
