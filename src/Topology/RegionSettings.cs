using System.Globalization;
using AspireRedis.Hosting;

namespace AspireRedis.Topology;

/// <summary>Generates the configuration settings for <c>RegionOptions</c> in AspireRedis.Regions.</summary>
internal static class RegionSettings
{
    /// <summary>The configuration section.</summary>
    public const string Section = "Regions";

    /// <summary>Returns the names and values of the settings.</summary>
    /// <param name="region">The region in which the process runs.</param>
    /// <param name="regions">Both regions. The endpoint map is null if the process reaches the nodes at their own addresses.</param>
    /// <param name="witnesses">The connection string of the witnesses.</param>
    /// <param name="link">Returns the address at which the other region reaches a node.</param>
    /// <param name="control">
    /// Whether the process administers both regions. A service gets a password only for its own region. A service still needs the addresses
    /// of the other region's servers for <c>Durability.Region</c>.
    /// </param>
    /// <param name="user">The Redis user of a service; null for <see cref="RedisRegionUsers.Application"/>.</param>
    public static IEnumerable<(string Name, string Value)> Of(
        string region, IReadOnlyList<(string Name, RedisTopology Topology, string? EndpointMap)> regions,
        string witnesses, Func<RedisAddress, RedisAddress> link, bool control, string? user = null)
    {
        yield return ($"{Section}:Name", region);
        if (control)
        {
            yield return ($"{Section}:Witnesses", witnesses);
        }
        var index = 0;
        foreach (var (name, topology, endpointMap) in regions)
        {
            var at = string.Create(CultureInfo.InvariantCulture, $"{Section}:Regions:{index++}");
            yield return ($"{at}:Name", name);
            yield return ($"{at}:ConnectionString", control ? topology.ControlConnectionString
                : name == region ? (user is null ? topology.ConnectionString : topology.ConnectionStringAs(user))
                : topology.ConnectionStringFor(null));
            yield return ($"{at}:Servers", string.Join(',', topology.Servers.Select(s => s.Address)));
            if (endpointMap is not null)
            {
                yield return ($"{at}:EndpointMap", endpointMap);
            }
            if (control)
            {
                yield return ($"{at}:ReplicationUser", RedisRegionUsers.Replication);
                yield return ($"{at}:ReplicationPassword", topology.ReplicationPassword!);
                // The links are one value instead of a section, because the key of a section cannot contain the colon in an address.
                yield return ($"{at}:Link", string.Join(',', topology.Nodes.Where(n => n.Role != RedisRole.LockNode)
                    .Select(n => $"{n.Address}={link(n.Address)}")));
            }
        }
    }
}
