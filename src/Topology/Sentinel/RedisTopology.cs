using AspireRedis.Hosting;

namespace AspireRedis.Topology;

/// <summary>Describes a Redis deployment with a primary, replicas, Sentinels and lock nodes. Immutable.</summary>
internal sealed class RedisTopology : NodeLayout
{
    /// <summary>Initializes a topology in which each node has its own address, for example for containers.</summary>
    /// <param name="options">The options.</param>
    /// <param name="place">Returns the address for a node with the given name and role.</param>
    /// <exception cref="ArgumentException">An option or an address is invalid, or two nodes have the same address.</exception>
    public RedisTopology(RedisTopologyOptions options, Func<string, RedisRole, RedisAddress> place)
        : base(options, place)
    {
        Options = options;
    }

    public RedisTopologyOptions Options { get; }

    /// <summary>Gets the initial primary, <c>redis-1</c>. After a failover, ask a Sentinel for the current one.</summary>
    public RedisNode Primary => Servers[0];

    /// <summary>Gets the initial replicas: <c>redis-2</c>, ...</summary>
    public IReadOnlyList<RedisNode> Replicas => [.. Servers.Skip(1)];

    /// <summary>Gets the primary and the replicas.</summary>
    public IReadOnlyList<RedisNode> Servers => [.. Nodes.Where(n => n.Role is RedisRole.Primary or RedisRole.Replica)];

    /// <summary>Gets the Sentinels: <c>sentinel-1</c>, ...</summary>
    public IReadOnlyList<RedisNode> Sentinels => [.. Nodes.Where(n => n.Role == RedisRole.Sentinel)];

    /// <summary>Gets the independent servers for Redlock: <c>lock-1</c>, ...</summary>
    public IReadOnlyList<RedisNode> LockNodes => [.. Nodes.Where(n => n.Role == RedisRole.LockNode)];

    public override string ConnectionString
        => ConnectionStringFor(Options.Users?.LoginOf(DeploymentUsers.Application) ?? Login);

    /// <summary>Gets the connection string for administrators. In a region, its user is <see cref="DeploymentUsers.Control"/>.</summary>
    public string ControlConnectionString => ConnectionStringFor(Login);

    /// <summary>Gets a single connection string that lists all lock nodes.</summary>
    public string LockNodesConnectionString => BuildConnectionString(LockNodes, "", Login);

    /// <summary>Gets the password that replicas use to log in to a primary of this deployment; null if there is none.</summary>
    public string? ReplicationPassword => Options.Users?.PasswordOf(DeploymentUsers.Replication) ?? Options.Password;

    public override string ConnectionStringFor(RedisLogin? login)
    {
        if (Sentinels.Count == 0)
        {
            return BuildConnectionString(Servers, "", login);
        }

        return BuildConnectionString(Sentinels, $",serviceName={Options.ServiceName}", login);
    }

    public override string ConfigurationText(RedisNode node, string dataDirectory)
    {
        var text = new ConfigurationWriter();
        text.Node(node, Options, dataDirectory);
        var isSentinel = node.Role == RedisRole.Sentinel;
        if (Options.Users is { } region)
        {
            text.RawAll(isSentinel ? region.OnRegionSentinels() : region.OnRegionServers());
        }

        if (Options.CommonUsers is { } users)
        {
            text.RawAll(isSentinel ? users.OnSentinels(Options.ServiceUsers) : users.OnServers(Options.ServiceUsers));
        }

        if (isSentinel)
        {
            WriteSentinel(text, node);
            return text.ToString();
        }

        text.RawAll(PersistenceSettings.Of(Options.Persistence));
        if (node.Role != RedisRole.LockNode)
        {
            WriteTimestamps(text);
            WriteReplication(text, node);
        }

        text.RawAll(Options.ServerSettings);
        return text.ToString();
    }

    /// <summary>
    /// Adds timestamps to the append-only file. A failback uses them to find the writes that a lost region did not replicate.
    /// </summary>
    private void WriteTimestamps(ConfigurationWriter text)
    {
        if (Options.Users is not null && Options.HasAppendOnlyFile)
        {
            text.Line("aof-timestamp-enabled", "yes");
        }
    }

    private void WriteReplication(ConfigurationWriter text, RedisNode node)
    {
        text.ReplicationAndMemory();
        text.Line("replica-announce-ip", node.Host);
        text.Line("replica-announce-port", node.Port);
        if (Options.CommonUsers is { } users)
        {
            // The primary also needs credentials, because a failover can make it a replica. In a standby region, the first server
            // replicates from the active region, so it needs the credentials of that region.
            var source = Options.Standby is { } active && node.Role == RedisRole.Primary ? active.Users : users;
            text.Line("masteruser", DeploymentUsers.Replication);
            text.Line("masterauth", source.PasswordOf(DeploymentUsers.Replication));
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

    private void WriteSentinel(ConfigurationWriter text, RedisNode node)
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
            text.Line("sentinel", "sentinel-user", DeploymentUsers.Sentinel);
            text.Line("sentinel", "sentinel-pass", users.PasswordOf(DeploymentUsers.Sentinel));
        }

        if (Options.Standby is not null)
        {
            // The Sentinels of a standby region do not monitor a primary. Otherwise, they could promote a server, which would then stop
            // replicating from the active region.
            return;
        }

        text.Line("sentinel", "monitor", name, Primary.Host, Primary.Port, Options.Quorum);
        text.Line("sentinel", "down-after-milliseconds", name, (long)Options.DownAfter.TotalMilliseconds);
        text.Line("sentinel", "failover-timeout", name, (long)Options.EffectiveFailoverTimeout.TotalMilliseconds);
        text.Line("sentinel", "parallel-syncs", name, 1);
        if (users is not null)
        {
            text.Line("sentinel", "auth-user", name, DeploymentUsers.Sentinel);
            text.Line("sentinel", "auth-pass", name, users.PasswordOf(DeploymentUsers.Sentinel));
        }
    }
}
