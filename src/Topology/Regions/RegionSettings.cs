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
    /// <param name="user">The Redis user of a service; null for <see cref="DeploymentUsers.Application"/>.</param>
    public static IEnumerable<(string Name, string Value)> Of(
        string region,
        IReadOnlyList<(string Name, RedisTopology Topology, string? EndpointMap)> regions,
        string witnesses,
        Func<RedisAddress, RedisAddress> link,
        bool control,
        string? user = null)
    {
        yield return ($"{Section}:Name", region);
        if (control)
        {
            yield return ($"{Section}:Witnesses", witnesses);
        }

        var index = 0;
        foreach (var (name, topology, endpointMap) in regions)
        {
            var prefix = $"{Section}:Regions:{index++}";
            yield return ($"{prefix}:Name", name);
            yield return ($"{prefix}:ConnectionString", ConnectionStringOf(name, topology));
            yield return ($"{prefix}:Servers", string.Join(',', topology.Servers.Select(s => s.Address)));
            if (endpointMap is not null)
            {
                yield return ($"{prefix}:EndpointMap", endpointMap);
            }

            if (control)
            {
                yield return ($"{prefix}:ReplicationUser", DeploymentUsers.Replication);
                yield return ($"{prefix}:ReplicationPassword", topology.ReplicationPassword!);

                // The links are one value instead of a section, because the key of a section cannot contain the colon in an address.
                var links = topology.Nodes
                    .Where(n => n.Role != RedisRole.LockNode)
                    .Select(n => $"{n.Address}={link(n.Address)}");
                yield return ($"{prefix}:Link", string.Join(',', links));
            }
        }

        string ConnectionStringOf(string name, RedisTopology topology)
        {
            if (control)
            {
                return topology.ControlConnectionString;
            }

            if (name != region)
            {
                return topology.ConnectionStringFor(login: null);
            }

            return user is null ? topology.ConnectionString : topology.ConnectionStringAs(user);
        }
    }
}
