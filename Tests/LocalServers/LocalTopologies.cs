using AspireRedis.Hosting;
using AspireRedis.Topology;

namespace AspireRedis.LocalServers;

/// <summary>Adds the members of the topologies that only tests and benchmarks need.</summary>
internal static class LocalTopologies
{
    /// <summary>Returns a connection string that lists one node, with the administrator's credentials.</summary>
    public static string ConnectionStringOf(this NodeLayout layout, RedisNode node)
        => layout.BuildConnectionString([node], "", layout.Login);

    extension(RedisTopology topology)
    {
        /// <summary>Gets a connection string for each lock node.</summary>
        public IReadOnlyList<string> LockNodeConnectionStrings => [.. topology.LockNodes.Select(topology.ConnectionStringOf)];

        /// <summary>Creates a topology on one host. Does not start nodes or write files.</summary>
        /// <param name="options">The options; null for the defaults.</param>
        /// <param name="firstPort">The port of the first node. The others get the next ports. Null chooses free ports.</param>
        /// <exception cref="ArgumentException">An option or a port is invalid.</exception>
        public static RedisTopology Create(RedisTopologyOptions? options = null, int? firstPort = null)
        {
            options ??= new();
            var nextPort = firstPort;
            return new RedisTopology(options, (_, _) => new RedisAddress(options.Host, nextPort++ ?? PortAllocator.Next()));
        }
    }

    extension(RedisClusterTopology cluster)
    {
        /// <summary>Gets the connection string for plain StackExchange.Redis, which does not support <c>topology=cluster</c>.</summary>
        public string PlainConnectionString => cluster.BuildConnectionString(cluster.Nodes, "", cluster.Login);

        /// <summary>Creates a cluster on free ports of one host, two for each node. Does not start nodes or write files.</summary>
        /// <exception cref="ArgumentException">An option is invalid. The parameter name is the name of the option.</exception>
        public static RedisClusterTopology Create(RedisClusterOptions? options = null)
        {
            options ??= new();
            return new RedisClusterTopology(
                options,
                place: (_, _) => new RedisAddress(options.Host, PortAllocator.Next()),
                busPort: _ => PortAllocator.Next());
        }

        /// <summary>Returns the initial replicas of a primary.</summary>
        public IReadOnlyList<RedisNode> ReplicasOf(RedisNode primary) => [.. cluster.Nodes.Where(n => cluster.PrimaryOf(n) == primary)];
    }
}
