using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting;

namespace AspireRedis.Topology;

/// <summary>Describes a Redis Cluster: its nodes, their configuration, and the slots of each primary. Immutable.</summary>
internal sealed class RedisClusterTopology : NodeLayout
{
    /// <summary>The number of slots in every Redis Cluster.</summary>
    public const int SlotCount = KeySlot.Count;

    private readonly Dictionary<RedisNode, int> _busPorts;

    /// <summary>Initializes a cluster in which each node has its own address.</summary>
    /// <param name="options">The options.</param>
    /// <param name="place">Returns the address for a node with the given name and role.</param>
    /// <param name="busPort">Returns the cluster bus port for a node with the given name. Called after <paramref name="place"/>.</param>
    /// <exception cref="ArgumentException">An option or a port is invalid.</exception>
    public RedisClusterTopology(
        RedisClusterOptions options,
        Func<string, RedisRole, RedisAddress> place,
        Func<string, int> busPort)
        : base(options, place)
    {
        Options = options;
        _busPorts = Nodes.ToDictionary(n => n, n => busPort(n.Name));
        var busAddresses = Nodes.Select(n => new RedisAddress(n.Host, BusPortOf(n)));
        RequireDistinct([.. Nodes.Select(n => n.Address), .. busAddresses]);
    }

    public RedisClusterOptions Options { get; }

    /// <summary>Gets the initial primaries: <c>shard-1-1</c>, <c>shard-2-1</c>, ... A failover does not change this list.</summary>
    public IReadOnlyList<RedisNode> Primaries => [.. Nodes.Take(Options.Primaries)];

    /// <summary>Gets the initial primaries of the shards without slots (<see cref="RedisClusterOptions.SpareShards"/>).</summary>
    public IReadOnlyList<RedisNode> Spares => [.. Nodes.Skip(Options.Primaries).Take(Options.SpareShards)];

    /// <summary>Returns a node's shard, such as <c>shard-1</c>. A node never changes its shard.</summary>
    public static string ShardOf(RedisNode node) => node.Name[..node.Name.LastIndexOf('-')];

    public override string ConnectionStringFor(RedisLogin? login) => BuildConnectionString(Nodes, ",topology=cluster", login);

    /// <summary>Returns a node's cluster bus port (<c>cluster-port</c>), to which the other nodes connect.</summary>
    public int BusPortOf(RedisNode node) => _busPorts[node];

    /// <summary>Returns the initial primary of a replica; null for a primary.</summary>
    public RedisNode? PrimaryOf(RedisNode node)
    {
        if (node.Role == RedisRole.Primary)
        {
            return null;
        }

        return Nodes.First(n => ShardOf(n) == ShardOf(node));
    }

    /// <summary>Returns the initial slots of a primary. All primaries get about the same number of slots.</summary>
    /// <param name="primary">One of the <see cref="Primaries"/>.</param>
    /// <exception cref="ArgumentException">The node is not one of the <see cref="Primaries"/>.</exception>
    public SlotRange SlotsOf(RedisNode primary)
    {
        var index = Primaries.ToList().IndexOf(primary);
        if (index < 0)
        {
            throw new ArgumentException($"{primary} is not one of the Primaries of this cluster.", nameof(primary));
        }

        var first = index * SlotCount / Primaries.Count;
        var firstOfNext = (index + 1) * SlotCount / Primaries.Count;
        return new SlotRange(first, firstOfNext - 1);
    }

    public override string ConfigurationText(RedisNode node, string dataDirectory)
    {
        var text = new ConfigurationWriter();
        text.Node(node, Options, dataDirectory);
        if (Options.CommonUsers is { } users)
        {
            text.RawAll(users.OnServers(Options.ServiceUsers));
            text.Line("masteruser", DeploymentUsers.Replication);
            text.Line("masterauth", users.PasswordOf(DeploymentUsers.Replication));
        }

        text.Line("cluster-enabled", "yes");
        if (Options.Tls is not null)
        {
            text.Line("tls-cluster", "yes");
        }

        text.Line("cluster-config-file", "nodes.conf");
        // By default, this port is the client port plus 10000, which can be an ephemeral port that is already in use.
        text.Line("cluster-port", BusPortOf(node));
        text.Line("cluster-announce-ip", node.Host);
        text.Line("cluster-node-timeout", (long)Options.NodeTimeout.TotalMilliseconds);
        // If one shard is lost, the others continue to work.
        text.Line("cluster-require-full-coverage", "no");
        // Otherwise, a replica could move to another shard and leave its own shard without a replica.
        text.Line("cluster-allow-replica-migration", "no");
        text.RawAll(PersistenceSettings.Of(Options.Persistence));
        text.ReplicationAndMemory();
        text.RawAll(Options.ServerSettings);
        return text.ToString();
    }
}
