using System.Net;

namespace AspireRedis.Topology;

/// <summary>
/// Describes a Redis Cluster: its nodes, their configuration, and the slots of each primary. Immutable and safe for concurrent use.
/// </summary>
/// <remarks>
/// Write the configuration files, start the nodes, and then call <see cref="FormAsync"/> once. Each node stores the state of the cluster in
/// the file <c>nodes.conf</c> in its directory.
/// </remarks>
public sealed class RedisClusterTopology : INodeLayout
{
    /// <summary>The number of slots in every Redis Cluster: 16384.</summary>
    public const int SlotCount = 16384;

    private readonly Dictionary<string, int> _busPorts;
    private readonly Dictionary<string, RedisNode> _primaryOf;

    private RedisClusterTopology(RedisClusterOptions options, Func<string, RedisRole, RedisAddress> place, Func<string, int> busPort)
    {
        Options = options;
        _busPorts = new(StringComparer.Ordinal);
        Nodes = [.. RedisNodeNames.Shards(options.Primaries + options.SpareShards, options.ReplicasPerPrimary).Select(Node)];
        var primaries = Nodes.Where(n => n.Role == RedisRole.Primary).ToList();
        (Primaries, Spares) = ([.. primaries.Take(options.Primaries)], [.. primaries.Skip(options.Primaries)]);
        _primaryOf = Nodes.Where(n => n.Role == RedisRole.Replica)
            .ToDictionary(n => n.Name, n => primaries.First(p => ShardOf(p) == ShardOf(n)), StringComparer.Ordinal);
        var ports = Nodes.SelectMany(n => new[] { n.Address, new RedisAddress(n.Host, _busPorts[n.Name]) }).ToList();
        if (ports.Exists(p => p.Port is < 1 or > 65535) || ports.Distinct().Count() != ports.Count)
        {
            throw new ArgumentException("Each node needs two ports from 1 to 65535 that no other node uses.");
        }

        RedisNode Node((string Name, RedisRole Role) node)
        {
            var (host, port) = place(node.Name, node.Role);
            _busPorts.Add(node.Name, busPort(node.Name));
            return new RedisNode(node.Name, node.Role, host, port);
        }
    }

    /// <summary>Gets the options with which the topology was created.</summary>
    public RedisClusterOptions Options { get; }

    /// <summary>Gets the initial primaries: <c>shard-1-1</c>, <c>shard-2-1</c>, ... A failover does not change this list.</summary>
    public IReadOnlyList<RedisNode> Primaries { get; }

    /// <summary>Gets the initial primaries of the shards without slots (<see cref="RedisClusterOptions.SpareShards"/>).</summary>
    public IReadOnlyList<RedisNode> Spares { get; }

    /// <summary>Gets all nodes: the primaries, then the replicas (<c>shard-1-2</c>, ...).</summary>
    public IReadOnlyList<RedisNode> Nodes { get; }

    /// <summary>
    /// Gets the connection string for the AspireRedis libraries, including the password if there is one. The string lists all nodes and
    /// contains <c>topology=cluster</c>, which plain StackExchange.Redis does not support.
    /// </summary>
    public string ConnectionString => $"{Addresses},topology=cluster{Options.Login?.Suffix}{Options.Tls?.Suffix}";

    /// <summary>Returns the connection string for one of the <see cref="RedisClusterOptions.ServiceUsers"/>.</summary>
    /// <param name="user">The name of the user.</param>
    /// <exception cref="ArgumentException">The user does not exist.</exception>
    public string ConnectionStringAs(string user) => Options.ServiceUsers.Any(u => u.Name == user)
        ? $"{Addresses},topology=cluster{Options.CommonUsers!.LoginOf(user).Suffix}{Options.Tls?.Suffix}"
        : throw new ArgumentException($"There is no user '{user}'. Add it to {nameof(RedisClusterOptions.ServiceUsers)}.", nameof(user));

    /// <summary>Gets the connection string for plain StackExchange.Redis, which detects a cluster automatically.</summary>
    internal string PlainConnectionString => $"{Addresses}{Options.Login?.Suffix}{Options.Tls?.Suffix}";

    private string Addresses => string.Join(',', Nodes.Select(n => n.Address));

    /// <summary>Creates a cluster on free loopback ports, two for each node. Does not start nodes or write files.</summary>
    /// <param name="options">The options; null for the defaults.</param>
    /// <returns>The topology.</returns>
    /// <exception cref="ArgumentException">An option is invalid. The parameter name is the name of the option.</exception>
    public static RedisClusterTopology Create(RedisClusterOptions? options = null) => Create(options ?? new(), PortAllocator.Next);

    /// <summary>Creates a cluster with ports from a function. Does not start nodes or write files.</summary>
    /// <param name="options">The options.</param>
    /// <param name="nextPort">
    /// Returns the next free port. The function is called twice for each node: for the client port, then for the cluster bus port. Avoid
    /// ephemeral ports, because the operating system can use them for outgoing connections.
    /// </param>
    /// <returns>The topology.</returns>
    /// <exception cref="ArgumentException">An option or a port is invalid.</exception>
    public static RedisClusterTopology Create(RedisClusterOptions options, Func<int> nextPort)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(nextPort);
        return Create(options, (_, _) => new RedisAddress(options.Host, nextPort()), _ => nextPort());
    }

    /// <summary>Creates a cluster in which each node has its own address.</summary>
    /// <param name="options">The options. <see cref="RedisClusterOptions.Host"/> is ignored.</param>
    /// <param name="place">Returns the address for a node with the given name and role.</param>
    /// <param name="busPort">Returns the cluster bus port for a node with the given name. Called after <paramref name="place"/>.</param>
    /// <exception cref="ArgumentException">An option or a port is invalid.</exception>
    internal static RedisClusterTopology Create(
        RedisClusterOptions options, Func<string, RedisRole, RedisAddress> place, Func<string, int> busPort)
    {
        options.Validate();
        return new RedisClusterTopology(options, place, busPort);
    }

    /// <summary>Returns a node's shard, such as <c>shard-1</c>. A node never changes its shard.</summary>
    internal static string ShardOf(RedisNode node) => node.Name[..node.Name.LastIndexOf('-')];

    RedisLogin? INodeLayout.Login => Options.Login;

    RedisTls? INodeLayout.Tls => Options.Tls;

    /// <summary>Returns a node's cluster bus port (<c>cluster-port</c>), to which the other nodes connect.</summary>
    /// <param name="node">A node of this topology.</param>
    public int BusPortOf(RedisNode node) => _busPorts[(node ?? throw new ArgumentNullException(nameof(node))).Name];

    /// <summary>Returns the initial primary of a replica; null for a primary.</summary>
    /// <param name="node">A node of this topology.</param>
    public RedisNode? PrimaryOf(RedisNode node)
        => _primaryOf.GetValueOrDefault((node ?? throw new ArgumentNullException(nameof(node))).Name);

    /// <summary>Returns the initial replicas of a primary.</summary>
    /// <param name="primary">A primary of this topology.</param>
    public IReadOnlyList<RedisNode> ReplicasOf(RedisNode primary) => [.. Nodes.Where(n => PrimaryOf(n) == primary)];

    /// <summary>Returns the initial slots of a primary. All primaries get about the same number of slots.</summary>
    /// <param name="primary">One of the <see cref="Primaries"/>.</param>
    /// <exception cref="ArgumentException">The node is not one of the <see cref="Primaries"/>.</exception>
    public RedisSlotRange SlotsOf(RedisNode primary)
    {
        var index = Primaries.ToList().IndexOf(primary);
        return index < 0 ? throw new ArgumentException($"{primary} is not one of the {nameof(Primaries)} of this cluster.", nameof(primary))
            : new(index * SlotCount / Primaries.Count, ((index + 1) * SlotCount / Primaries.Count) - 1);
    }

    /// <summary>Returns the initial content of a node's configuration file.</summary>
    /// <param name="node">A node of this topology.</param>
    /// <param name="dataDirectory">The path of the data directory on the node, such as <c>/data</c> in a container.</param>
    /// <returns>The text of the file.</returns>
    public string ConfigurationText(RedisNode node, string dataDirectory)
    {
        ArgumentNullException.ThrowIfNull(node);
        ArgumentException.ThrowIfNullOrEmpty(dataDirectory);
        var text = new ConfigurationWriter();
        text.Node(node, Options.Bind, Options.Login, Options.Password, Options.Tls, dataDirectory);
        if (Options.CommonUsers is { } users)
        {
            text.RawAll(users.OnServers(Options.ServiceUsers));
            text.Line("masteruser", RedisRegionUsers.Replication);
            text.Line("masterauth", users.PasswordOf(RedisRegionUsers.Replication));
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
        text.Persistence(Options.Persistence);
        text.CopiesAndMemory();
        text.RawAll(Options.ServerSettings);
        return text.ToString();
    }

    /// <summary>Creates a node's directory and configuration file. If the file exists, only its users are replaced.</summary>
    /// <param name="node">A node of this topology.</param>
    /// <param name="root">The cluster's root directory.</param>
    /// <exception cref="InvalidOperationException">The existing file has a different port or TLS setting.</exception>
    /// <exception cref="IOException">The directory or the file cannot be written.</exception>
    public void WriteConfiguration(RedisNode node, string root)
        => ConfigurationFile.Write(node, root, Options.Tls is not null, directory => ConfigurationText(node, directory));

    /// <summary>
    /// Forms a cluster from the running nodes: assigns the slots to the primaries, connects all nodes, and attaches the replicas. An
    /// existing cluster is not changed. After an interruption, you can call the method again.
    /// </summary>
    /// <param name="bound">The maximum duration.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Completed steps are not undone.</param>
    /// <returns>A task that completes when every slot has a primary, all nodes agree, and every replica is in sync.</returns>
    /// <exception cref="IOException">A node does not respond.</exception>
    /// <exception cref="TimeoutException">The cluster was not ready in time. The message describes the problem.</exception>
    public Task FormAsync(TimeSpan bound, CancellationToken cancellationToken = default)
        => new RedisClusterControl(this).FormAsync(bound, cancellationToken);

    /// <summary>Returns the node at an address that the cluster reports; null if there is none.</summary>
    /// <param name="address">The address.</param>
    public RedisNode? NodeAt(EndPoint? address) => Nodes.FirstOrDefault(n => n.Address.EndPoint.Equals(address));
}
