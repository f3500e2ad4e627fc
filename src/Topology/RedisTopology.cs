using System.Net;

namespace AspireRedis.Topology;

/// <summary>
/// Describes a Redis deployment with a primary, replicas, Sentinels and lock nodes. Includes their addresses and configuration, and the
/// connection strings for clients. Immutable and safe for concurrent use.
/// </summary>
/// <remarks>
/// All settings are in configuration files, because Redis updates these files when a failover changes a server's role. With
/// <c>--replicaof</c> on the command line, a promoted server would become a replica of the failed primary again after a restart. Existing
/// files are therefore never overwritten, except for their users.
/// </remarks>
public sealed class RedisTopology : INodeLayout
{
    private RedisTopology(RedisTopologyOptions options, Func<string, RedisRole, RedisAddress> place)
    {
        Options = options;
        Servers = options.OnlyLockNodes ? [] : [.. RedisNodeNames.Servers(options.Replicas).Select(Node)];
        Sentinels = [.. RedisNodeNames.Sentinels(options.Sentinels).Select(Node)];
        LockNodes = [.. RedisNodeNames.LockNodes(options.LockNodes).Select(Node)];
        Nodes = [.. Servers, .. Sentinels, .. LockNodes];

        var shared = Nodes.GroupBy(n => n.Address).FirstOrDefault(g => g.Count() > 1);
        if (shared is not null)
        {
            throw new ArgumentException($"{string.Join(" and ", shared.Select(n => n.Name))} have the same address, {shared.Key}.",
                nameof(place));
        }

        RedisNode Node((string Name, RedisRole Role) node)
        {
            var (name, role) = node;
            var (host, port) = place(name, role);
            if (!IPAddress.TryParse(host, out _) || port is < 1 or > 65535)
            {
                throw new ArgumentException(
                    $"{name} has the host '{host}' and the port {port}. Use an IP address and a port from 1 to 65535.", nameof(place));
            }

            return new RedisNode(name, role, host, port);
        }
    }

    /// <summary>Gets the options with which the topology was created.</summary>
    public RedisTopologyOptions Options { get; }

    /// <summary>Gets the initial primary, <c>redis-1</c>. After a failover, ask a Sentinel for the current one.</summary>
    public RedisNode Primary => Servers[0];

    /// <summary>Gets the initial replicas: <c>redis-2</c>, ...</summary>
    public IReadOnlyList<RedisNode> Replicas => [.. Servers.Skip(1)];

    /// <summary>Gets the primary and the replicas.</summary>
    public IReadOnlyList<RedisNode> Servers { get; }

    /// <summary>Gets the Sentinels: <c>sentinel-1</c>, ...</summary>
    public IReadOnlyList<RedisNode> Sentinels { get; }

    /// <summary>Gets the independent servers for Redlock: <c>lock-1</c>, ...</summary>
    public IReadOnlyList<RedisNode> LockNodes { get; }

    /// <summary>Gets all nodes, in the order in which to start them for the first time.</summary>
    public IReadOnlyList<RedisNode> Nodes { get; }

    /// <summary>
    /// Gets the StackExchange.Redis connection string for services, including the password if there is one. The string lists the Sentinels
    /// and a <c>serviceName</c>, or the servers if there are no Sentinels. In a region, its user is
    /// <see cref="RedisRegionUsers.Application"/>.
    /// </summary>
    public string ConnectionString => Options.Users is { } users
        ? ConnectionStringFor(new(RedisRegionUsers.Application, users.PasswordOf(RedisRegionUsers.Application)))
        : ConnectionStringFor(Options.Login);

    /// <summary>Gets the connection string for administrators. In a region, its user is <see cref="RedisRegionUsers.Control"/>.</summary>
    public string ControlConnectionString => ConnectionStringFor(Options.Login);

    /// <summary>Returns the connection string for one of the <see cref="RedisTopologyOptions.ServiceUsers"/>.</summary>
    /// <param name="user">The name of the user.</param>
    /// <exception cref="ArgumentException">The user does not exist.</exception>
    public string ConnectionStringAs(string user) => Options.ServiceUsers.Any(u => u.Name == user)
        ? ConnectionStringFor(Options.CommonUsers!.LoginOf(user))
        : throw new ArgumentException($"There is no user '{user}'. Add it to {nameof(RedisTopologyOptions.ServiceUsers)}.", nameof(user));

    /// <summary>
    /// Gets a StackExchange.Redis connection string for each of the <see cref="LockNodes"/>, including the password if there is one.
    /// </summary>
    public IReadOnlyList<string> LockNodeConnectionStrings => [.. LockNodes.Select(ConnectionStringOf)];

    /// <summary>Gets a single connection string that lists all lock nodes.</summary>
    internal string LockNodesConnectionString
        => $"{string.Join(',', LockNodes.Select(n => n.Address))}{Options.Login?.Suffix}{Options.Tls?.Suffix}";

    /// <summary>Gets the password that replicas use to log in to a primary of this deployment; null if there is none.</summary>
    internal string? ReplicationPassword => Options.Users?.PasswordOf(RedisRegionUsers.Replication) ?? Options.Password;

    RedisLogin? INodeLayout.Login => Options.Login;

    RedisTls? INodeLayout.Tls => Options.Tls;

    internal string ConnectionStringFor(RedisLogin? login) => Sentinels.Count > 0
        ? $"{string.Join(',', Sentinels.Select(n => n.Address))},serviceName={Options.ServiceName}{login?.Suffix}{Options.Tls?.Suffix}"
        : $"{string.Join(',', Servers.Select(n => n.Address))}{login?.Suffix}{Options.Tls?.Suffix}";

    /// <summary>Creates a topology on free loopback ports. Does not start nodes or write files.</summary>
    /// <param name="options">The options; null for the defaults.</param>
    /// <returns>The topology.</returns>
    /// <exception cref="ArgumentException">An option is invalid. The parameter name is the name of the option.</exception>
    public static RedisTopology Create(RedisTopologyOptions? options = null) => Create(options ?? new(), PortAllocator.Next);

    /// <summary>
    /// Creates a topology on consecutive ports: servers, then Sentinels, then lock nodes. Does not start nodes or write files.
    /// </summary>
    /// <param name="options">The options.</param>
    /// <param name="firstPort">The port of the primary.</param>
    /// <returns>The topology.</returns>
    /// <exception cref="ArgumentException">An option or a port is invalid.</exception>
    public static RedisTopology Create(RedisTopologyOptions options, int firstPort)
    {
        var port = firstPort;
        return Create(options, () => port++);
    }

    /// <summary>Creates a topology with ports from a function. Does not start nodes or write files.</summary>
    /// <param name="options">The options.</param>
    /// <param name="nextPort">
    /// Returns the next free port. The function is called once for each node, in the order of <see cref="Nodes"/>.
    /// </param>
    /// <returns>The topology.</returns>
    /// <exception cref="ArgumentException">An option or a port is invalid.</exception>
    public static RedisTopology Create(RedisTopologyOptions options, Func<int> nextPort)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(nextPort);
        return Create(options, (_, _) => new RedisAddress(options.Host, nextPort()));
    }

    /// <summary>
    /// Creates a topology in which each node has its own address, for example for containers. Does not start nodes or write files.
    /// </summary>
    /// <param name="options">The options. <see cref="RedisTopologyOptions.Host"/> is ignored.</param>
    /// <param name="place">
    /// Returns the address for a node with the given name and role. The function is called once for each node, in the order of
    /// <see cref="Nodes"/>.
    /// </param>
    /// <returns>The topology.</returns>
    /// <exception cref="ArgumentException">An option or an address is invalid, or two nodes have the same address.</exception>
    public static RedisTopology Create(RedisTopologyOptions options, Func<string, RedisRole, RedisAddress> place)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(place);
        options.Validate();
        return new RedisTopology(options, place);
    }

    /// <summary>Returns the StackExchange.Redis connection string for a single node, with the administrator's credentials.</summary>
    /// <param name="node">The node.</param>
    /// <returns><c>host:port[,user=...][,password=...][,ssl=true,...]</c></returns>
    public string ConnectionStringOf(RedisNode node)
    {
        ArgumentNullException.ThrowIfNull(node);
        return $"{node.Address}{Options.Login?.Suffix}{Options.Tls?.Suffix}";
    }

    /// <summary>Returns the node at an address that a Sentinel reports.</summary>
    /// <param name="address">The address.</param>
    /// <returns>The node; null if there is none at this address.</returns>
    public RedisNode? NodeAt(EndPoint? address) => Nodes.FirstOrDefault(n => n.Address.EndPoint.Equals(address));

    /// <summary>Returns a node's directory, which contains its configuration and data.</summary>
    /// <param name="node">The node.</param>
    /// <param name="root">The deployment's root directory.</param>
    /// <returns>An absolute path.</returns>
    public static string DirectoryOf(RedisNode node, string root)
    {
        ArgumentNullException.ThrowIfNull(node);
        ArgumentException.ThrowIfNullOrEmpty(root);
        return Path.Combine(Path.GetFullPath(root), node.Name);
    }

    /// <summary>Returns the path of a node's configuration file, which is <c>redis.conf</c> or <c>sentinel.conf</c>.</summary>
    /// <param name="node">The node.</param>
    /// <param name="root">The deployment's root directory.</param>
    /// <returns>An absolute path.</returns>
    public static string ConfigurationPath(RedisNode node, string root) =>
        Path.Combine(DirectoryOf(node, root), node.Role == RedisRole.Sentinel ? "sentinel.conf" : "redis.conf");

    /// <summary>
    /// Returns the arguments for <c>redis-server</c> to start a node. Call <see cref="WriteConfiguration(string)"/> first.
    /// </summary>
    /// <param name="node">The node.</param>
    /// <param name="root">The deployment's root directory.</param>
    /// <returns>The path of the configuration file, and <c>--sentinel</c> for a Sentinel.</returns>
    public static IReadOnlyList<string> Arguments(RedisNode node, string root)
    {
        var path = ConfigurationPath(node, root);
        return node.Role == RedisRole.Sentinel ? [path, "--sentinel"] : [path];
    }

    /// <summary>
    /// Returns the initial content of a node's configuration file. Redis needs write access to this file, because it stores its role there.
    /// </summary>
    /// <param name="node">A node of this topology.</param>
    /// <param name="dataDirectory">The path of the data directory on the node, such as <c>/data</c> in a container.</param>
    /// <returns>The text of the file.</returns>
    public string ConfigurationText(RedisNode node, string dataDirectory)
    {
        ArgumentNullException.ThrowIfNull(node);
        ArgumentException.ThrowIfNullOrEmpty(dataDirectory);
        var text = new ConfigurationWriter();
        text.Node(node, Options.Bind, Options.Login, Options.Password, Options.Tls, dataDirectory);
        if (Options.Users is { } region)
        {
            text.RawAll(node.Role == RedisRole.Sentinel ? region.OnSentinels() : region.OnServers());
        }

        if (Options.CommonUsers is { } users)
        {
            text.RawAll(node.Role == RedisRole.Sentinel ? users.OnSentinels(Options.ServiceUsers) : users.OnServers(Options.ServiceUsers));
        }

        if (node.Role == RedisRole.Sentinel)
        {
            Sentinel(text, node);
            text.RawAll(Options.SentinelSettings);
        }
        else if (node.Role == RedisRole.LockNode)
        {
            text.Persistence(Options.LockNodePersistence ?? Options.Persistence);
            text.RawAll(Options.LockNodeSettings);
        }
        else
        {
            text.Persistence(Options.Persistence);
            Times(text);
            Replication(text, node);
            text.RawAll(Options.ServerSettings);
        }

        return text.ToString();
    }

    /// <summary>
    /// Creates the directories and configuration files of all nodes. In existing files, only the users are replaced. Changes to other
    /// options have no effect on these files.
    /// </summary>
    /// <param name="root">The deployment's root directory.</param>
    /// <exception cref="InvalidOperationException">An existing file has a different port or TLS setting.</exception>
    /// <exception cref="IOException">A directory or a file cannot be written.</exception>
    public void WriteConfiguration(string root)
    {
        foreach (var node in Nodes)
        {
            WriteConfiguration(node, root);
        }
    }

    /// <summary>Creates a node's directory and configuration file. If the file exists, only its users are replaced.</summary>
    /// <param name="node">A node of this topology.</param>
    /// <param name="root">The deployment's root directory.</param>
    /// <exception cref="InvalidOperationException">The existing file has a different port or TLS setting.</exception>
    /// <exception cref="IOException">The directory or the file cannot be written.</exception>
    public void WriteConfiguration(RedisNode node, string root)
        => ConfigurationFile.Write(node, root, Options.Tls is not null, directory => ConfigurationText(node, directory));

    /// <summary>
    /// Adds timestamps to the append-only file. A failback uses them to find the writes that a lost region did not replicate.
    /// </summary>
    private void Times(ConfigurationWriter text)
    {
        if (Options.Users is not null && Options.Persistence.AppendOnly != AppendFsync.Off)
        {
            text.Line("aof-timestamp-enabled", "yes");
        }
    }

    private void Replication(ConfigurationWriter text, RedisNode node)
    {
        text.CopiesAndMemory();
        text.Line("replica-announce-ip", node.Host);
        text.Line("replica-announce-port", node.Port);
        if (Options.CommonUsers is { } users)
        {
            // The primary also needs credentials, because a failover can make it a replica. In a standby region, the first server
            // replicates from the active region, so it needs the credentials of that region.
            var source = Options.Standby is { } active && node.Role == RedisRole.Primary ? active.Users.Common : users;
            text.Line("masteruser", RedisRegionUsers.Replication);
            text.Line("masterauth", source.PasswordOf(RedisRegionUsers.Replication));
        }

        if (Options.Standby is { } standby)
        {
            text.Line("replica-priority", 0);
            if (node.Role == RedisRole.Primary)
            {
                text.Line("replicaof", standby.Primary.Host, standby.Primary.Port);
            }
        }

        if (node.Role == RedisRole.Replica)
        {
            text.Line("replicaof", Primary.Host, Primary.Port);
        }
    }

    private void Sentinel(ConfigurationWriter text, RedisNode node)
    {
        var name = Options.ServiceName;
        // With host names, Sentinel would record an empty name if a container was killed and its name no longer resolves.
        text.Line("sentinel", "resolve-hostnames", "no");
        text.Line("sentinel", "announce-hostnames", "no");
        text.Line("sentinel", "announce-ip", node.Host);
        text.Line("sentinel", "announce-port", node.Port);
        var users = Options.CommonUsers;
        if (users is not null)
        {
            text.Line("sentinel", "sentinel-user", RedisRegionUsers.Sentinel);
            text.Line("sentinel", "sentinel-pass", users.PasswordOf(RedisRegionUsers.Sentinel));
        }

        if (Options.Standby is not null)
        {
            // The Sentinels of a standby region do not monitor a primary. Otherwise, they could promote a server, which would then stop
            // replicating from the active region.
            return;
        }

        text.Line("sentinel", "monitor", name, Primary.Host, Primary.Port, Options.EffectiveQuorum);
        text.Line("sentinel", "down-after-milliseconds", name, (long)Options.DownAfter.TotalMilliseconds);
        text.Line("sentinel", "failover-timeout", name, (long)Options.EffectiveFailoverTimeout.TotalMilliseconds);
        text.Line("sentinel", "parallel-syncs", name, 1);
        if (users is not null)
        {
            text.Line("sentinel", "auth-user", name, RedisRegionUsers.Sentinel);
            text.Line("sentinel", "auth-pass", name, users.PasswordOf(RedisRegionUsers.Sentinel));
        }
    }
}
