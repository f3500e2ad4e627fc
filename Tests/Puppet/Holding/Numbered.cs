using System.Globalization;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.Puppet.Holding;

/// <summary>An event with a number, for stream tests.</summary>
public sealed record Numbered(int Number)
{
    public static StreamTopic<Numbered> Topic(string key) => new(key, "numbered", 1, NumberedJson.Default.Numbered);

    /// <summary>Returns a topic whose partition key is the last digit of the number.</summary>
    public static StreamTopic<Numbered> Topic(string key, int partitions)
        => Topic(key).Partitioned(
            new StreamPartitions("numbers", partitions), n => (n.Number % 10).ToString(CultureInfo.InvariantCulture));
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower)]
[JsonSerializable(typeof(Numbered))]
public sealed partial class NumberedJson : JsonSerializerContext;
