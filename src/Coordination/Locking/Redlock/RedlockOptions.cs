using System.Net;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Provides options for Redlock. All clients of the same nodes must use the same options.
/// </summary>
public sealed class RedlockOptions
{
    /// <summary>
    /// Gets the nodes as StackExchange.Redis connection strings. Every endpoint is a node, so
    /// <c>host1:6379,host2:6379,host3:6379,password=x</c> adds three nodes. If the nodes have different settings, add
    /// one connection string per node.
    /// </summary>
    /// <remarks>
    /// Each node must be a single, independent server. Do not use replicas, or addresses that fail over to another
    /// server. A lease needs a majority of the nodes, so choose an odd number: like 3 nodes, 4 nodes survive the loss
    /// of only one. A single node is allowed, but if it fails, all leases are lost.
    /// </remarks>
    public IList<string> Nodes { get; } = [];

    /// <summary>
    /// Gets or sets the maximum TTL that any client of these nodes uses, including clients that do not use this
    /// library. This provider rejects a longer TTL. The default is 10 s, and the allowed range is 100 ms to
    /// <see cref="LeaseOptions.MaxTtl"/>.
    /// </summary>
    public TimeSpan MaxTtl { get; set; } = LeaseOptions.Default.Ttl;

    /// <summary>
    /// Gets or sets the uptime that a node must report before it votes. By then, all leases that it lost in a restart have
    /// expired. The default is <see cref="MaxTtl"/> plus 1 s, because a server reports whole seconds. Tests shorten it.
    /// </summary>
    internal TimeSpan? MinUptime { get; set; }

    /// <summary>Gets <see cref="MinUptime"/>, or its default.</summary>
    internal TimeSpan UptimeToVote => MinUptime ?? (MaxTtl + TimeSpan.FromSeconds(1));

    /// <summary>
    /// Gets or sets the maximum time to wait for a node's reply. It should be much shorter than the TTL of the leases.
    /// A node that takes longer gets no further requests until it responds. The default is 1 s, and the allowed range
    /// is 10 ms to 1 minute.
    /// </summary>
    internal TimeSpan NodeTimeout { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>Adds the nodes from one or more connection strings, separated by semicolons.</summary>
    internal void AddNodes(string connectionString)
    {
        // The rest of a password with a semicolon must not become a node.
        RedisConnectionString.CheckSyntax(connectionString.Replace(';', ','));
        foreach (var part in Split(connectionString))
        {
            Nodes.Add(part);
        }
    }

    internal static string[] Split(string connectionStrings)
        => connectionStrings.Split(';', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);

    /// <summary>
    /// Gets or sets a callback that receives the index and the parsed options of each connection string. If the user or
    /// password in these options changes later, new connections use the new values.
    /// </summary>
    internal Action<int, ConfigurationOptions>? Parsed { get; set; }

    /// <summary>Checks all options and returns the connection options of each node.</summary>
    internal IReadOnlyList<ConfigurationOptions> Validate()
    {
        OptionRange.CheckTime(MaxTtl, LeaseOptions.MinTtl, LeaseOptions.MaxTtl);
        OptionRange.CheckTime(NodeTimeout, TimeSpan.FromMilliseconds(10), TimeSpan.FromMinutes(1));

        var nodes = Nodes.SelectMany(Read).ToList();
        if (nodes.Count == 0)
        {
            throw InvalidNodes("must name at least one node");
        }

        var duplicate = nodes
            .GroupBy(NameOf, StringComparer.OrdinalIgnoreCase)
            .FirstOrDefault(group => group.Count() > 1);
        if (duplicate is not null)
        {
            throw InvalidNodes(
                $"names {duplicate.Key} twice. Each node must be a different server. Otherwise, "
                + "its vote would count twice");
        }

        return nodes;
    }

    internal static string NameOf(ConfigurationOptions node) => EndPointCollection.ToString(node.EndPoints[0]);

    private List<ConfigurationOptions> Read(string node, int index)
    {
        if (string.IsNullOrWhiteSpace(node))
        {
            throw InvalidNodes("contains a connection string without a server");
        }

        ConfigurationOptions options;
        try
        {
            options = RedisConnectionString.Parse(node);
        }
        catch (ArgumentException e)
        {
            // Do not include the connection string in the message, because it may contain a password.
            throw new ArgumentException(
                $"{nameof(RedlockOptions)}.{nameof(Nodes)} contains an invalid connection string.",
                e);
        }

        if (options.EndPoints.Count == 0)
        {
            throw InvalidNodes("contains a connection string without a server");
        }

        if (!string.IsNullOrEmpty(options.ServiceName) || RedisConnectionString.IsOfCluster(node, out _))
        {
            throw InvalidNodes(
                "contains a connection string for Sentinels or a cluster. "
                + "Each node must be a single server without failover");
        }

        Parsed?.Invoke(index, options);
        return options.EndPoints.Select(endpoint => OfNode(options, endpoint)).ToList();
    }

    private static ConfigurationOptions OfNode(ConfigurationOptions all, EndPoint endpoint)
    {
        var options = CurrentCredentials.Copy(all);
        options.EndPoints.Clear();
        options.EndPoints.Add(endpoint);
        RedisConnectionDefaults.Apply(options);

        // Without this, the client would queue requests while a node is unavailable, and the node would later grant
        // leases that nobody needs.
        options.BacklogPolicy = BacklogPolicy.FailFast;

        // Without a prefix, clients that use different channel prefixes still receive the same messages.
        options.ChannelPrefix = default;
        return options;
    }

    private static ArgumentException InvalidNodes(string problem)
        => new($"{nameof(RedlockOptions)}.{nameof(Nodes)} {problem}.");
}
