using System.Globalization;
using AspireRedis.Coordination;

namespace AspireRedis.Puppet.Holding;

/// <summary>An event with a number, for stream tests.</summary>
[RedisName("numbered")]
public sealed record Numbered(int Number)
{
    /// <summary>Divides the events into partitions by the last digit of their number.</summary>
    public static void Partition(EventOptions<Numbered> options, int count)
        => (options.Partitions, options.PartitionKey)
            = (new Partitions("numbers", count), numbered => (numbered.Number % 10).ToString(CultureInfo.InvariantCulture));
}
