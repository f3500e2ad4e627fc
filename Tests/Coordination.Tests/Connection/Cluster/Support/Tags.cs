using System.Globalization;
using AspireRedis.Coordination.Connection;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Finds hash tags by the primary that their slots originally belong to.</summary>
internal static class Tags
{
    /// <summary>Returns a hash tag whose slot originally belongs to the given primary.</summary>
    public static string Of(LocalCluster cluster, RedisNode primary, int number = 0)
        => In(cluster.Topology.SlotsOf(primary)).ElementAt(number);

    /// <summary>Returns one hash tag for each shard.</summary>
    public static IReadOnlyList<string> OfAll(LocalCluster cluster) => [.. cluster.Topology.Primaries.Select(p => Of(cluster, p))];

    /// <summary>Returns hash tags whose slots are in a range.</summary>
    public static IEnumerable<string> In(SlotRange slots)
        => Enumerable.Range(0, int.MaxValue).Select(n => n.ToString(CultureInfo.InvariantCulture))
            .Where(tag => KeySlot.Of(tag) is var slot && slot >= slots.First && slot <= slots.Last).Select(tag => $"{{{tag}}}");
}
