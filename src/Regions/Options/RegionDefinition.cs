using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>Defines a region: a Sentinel deployment with its own service name and credentials.</summary>
/// <remarks>
/// The two regions need different service names and passwords. Sentinels with the same service name discover each other through
/// replication, and would form one group. With the same password, the active region's Sentinels could also reconfigure the standby's
/// servers.
/// </remarks>
public sealed class RegionDefinition
{
    private EndpointMap? _map;

    /// <summary>Gets or sets the name of the region: 1 to 64 letters, digits, <c>-</c>, <c>_</c> and <c>.</c>.</summary>
    public string Name { get; set; } = "";

    /// <summary>
    /// Gets or sets the connection string of the Sentinels: <c>host:port,...,serviceName=NAME,password=x</c>. The user and password also
    /// apply to the servers. For an agent, the user must be allowed to administer the servers and Sentinels. A service only reads which
    /// region is active.
    /// </summary>
    public string ConnectionString { get; set; } = "";

    /// <summary>
    /// Gets or sets the addresses of all servers in the region, as <c>host:port,host:port</c>. Use the addresses that the Sentinels and
    /// replicas use. This list is necessary because the Sentinels do not monitor the servers of a standby.
    /// </summary>
    public string Servers { get; set; } = "";

    /// <summary>
    /// Gets the addresses at which the other region reaches this region's servers and Sentinels, if it cannot use their own addresses.
    /// Example: <c>10.0.0.1:6379</c> to <c>link.example:7001</c>. Replication between the regions also uses these addresses. Default empty.
    /// </summary>
    public IDictionary<string, string> Links { get; } =
        new Dictionary<string, string>(StringComparer.OrdinalIgnoreCase);

    /// <summary>
    /// Gets or sets the addresses at which this instance reaches the nodes, if it runs outside their network:
    /// <c>10.0.0.1:6379=127.0.0.1:31001,...</c>. The left side is a node's own address, or the one from <see cref="Links"/>. The right side
    /// is the address to connect to. Default empty.
    /// </summary>
    public string EndpointMap { get; set; } = "";

    /// <summary>
    /// Gets or sets the user for replication within this region. Null, the default, means the user in
    /// <see cref="ConnectionString"/>, if any.
    /// </summary>
    public string? ReplicationUser { get; set; }

    /// <summary>
    /// Gets or sets the password of <see cref="ReplicationUser"/>. Null, the default, means the password in <see cref="ConnectionString"/>,
    /// if any.
    /// </summary>
    public string? ReplicationPassword { get; set; }

    /// <summary>
    /// Gets the options from <see cref="ConnectionString"/>. If the user or password in these options changes, new connections use the new
    /// value.
    /// </summary>
    internal ConfigurationOptions Connection { get; private set; } = new();

    /// <summary>Gets or sets a callback that receives the options after <see cref="ConnectionString"/> was parsed.</summary>
    internal Action<ConfigurationOptions>? Parsed { get; set; }

    internal IReadOnlyList<EndPoint> ServerNodes { get; private set; } = [];

    internal IReadOnlyList<EndPoint> SentinelNodes { get; private set; } = [];

    internal string Service => Connection.ServiceName!;

    internal string? AuthUser => ReplicationUser ?? (string.IsNullOrEmpty(Connection.User) ? null : Connection.User);

    internal string? AuthPassword
        => ReplicationPassword ?? (string.IsNullOrEmpty(Connection.Password) ? null : Connection.Password);

    /// <summary>Returns the address at which the other region reaches a node in this region.</summary>
    internal EndPoint FromOutside(EndPoint node)
    {
        if (Links.TryGetValue(EndPointCollection.ToString(node), out var link))
        {
            return EndPointCollection.TryParse(link) ?? node;
        }

        return node;
    }

    /// <summary>Returns the address at which this instance reaches a node in this region.</summary>
    /// <param name="node">The node's own address.</param>
    /// <param name="fromOutside">Whether this instance runs in the other region.</param>
    internal EndPoint ReachedAt(EndPoint node, bool fromOutside)
    {
        var address = fromOutside ? FromOutside(node) : node;
        return _map?.Of(address) ?? address;
    }

    /// <summary>Returns a client for a node in this region.</summary>
    /// <remarks>An agent must renew its lease while names hang. A look-up outlasts the timeout, so a later call can still use it.</remarks>
    internal NodeLink LinkTo(EndPoint node, bool fromOutside, TimeSpan timeout)
        => new(node, ReachedAt(node, fromOutside), Connection, timeout) { LookUpTimeout = timeout };

    /// <summary>Returns true if a server in this region has the address, either as its own or in <see cref="Links"/>.</summary>
    internal bool HasServer(EndPoint node) => ServerNodes.Any(s => s.Equals(node) || FromOutside(s).Equals(node));

    internal static string[] SplitList(string list)
        => list.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);

    internal void Validate()
    {
        Require(
            Name.Length is > 0 and <= 64 && Name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.'),
            nameof(Name),
            "must consist of 1 to 64 letters, digits, '-', '_' and '.'");

        Connection = ParseConnectionString();
        Parsed?.Invoke(Connection);
        SentinelNodes = [.. Connection.EndPoints];
        ServerNodes = [.. SplitList(Servers).Select(ParseAddress)];
        Require(ServerNodes.Count > 0, nameof(Servers), "must name the servers of the region");

        foreach (var (node, link) in Links)
        {
            ParseAddress(node);
            ParseAddress(link);
        }

        try
        {
            _map = Coordination.Connection.EndpointMap.Parse(EndpointMap);
        }
        catch (FormatException e)
        {
            throw new ArgumentException(
                $"RegionDefinition.EndpointMap of '{Name}': {e.Message}", nameof(EndpointMap), e);
        }
    }

    private ConfigurationOptions ParseConnectionString()
    {
        ConfigurationOptions connection;
        try
        {
            connection = RedisConnectionString.Parse(ConnectionString);
        }
        catch (ArgumentException e)
        {
            // The message must not contain the connection string, which may include a password.
            throw new ArgumentException($"RegionDefinition.ConnectionString of '{Name}' cannot be read.", e);
        }

        Require(
            !string.IsNullOrEmpty(connection.ServiceName),
            nameof(ConnectionString),
            "must name Sentinels and a serviceName: "
            + "regions are for Sentinel deployments, not for single servers or a Redis Cluster");
        Require(connection.EndPoints.Count > 0, nameof(ConnectionString), "must name Sentinels");
        RedisConnectionDefaults.Apply(connection);
        return connection;
    }

    private EndPoint ParseAddress(string address)
    {
        var node = EndPointCollection.TryParse(address);
        if (node is IPEndPoint { Port: > 0 } or DnsEndPoint { Port: > 0 })
        {
            return node;
        }

        throw new ArgumentException($"RegionDefinition '{Name}': '{address}' is not a valid address. Use host:port.");
    }

    private void Require(bool condition, string option, string requirement)
    {
        if (!condition)
        {
            throw new ArgumentException($"{nameof(RegionDefinition)}.{option} of '{Name}' {requirement}.", option);
        }
    }
}
