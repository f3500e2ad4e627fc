using System.Net;
using System.Text.RegularExpressions;
using AspireRedis.Hosting;

namespace AspireRedis.Topology;

/// <summary>The nodes of a deployment, with their addresses and configuration. Immutable.</summary>
/// <remarks>
/// All settings are in configuration files, because Redis updates these files when a failover changes a server's role. With
/// <c>--replicaof</c> on the command line, a promoted server would become a replica of the failed primary again after a restart.
/// </remarks>
internal abstract class NodeLayout
{
    /// <summary>The regular expression for the lines of a configuration file that contain users, passwords or certificates.</summary>
    public const string LoginLines = $"{RegionLoginLines}|^(requirepass|(master|primary)(user|auth)|sentinel (sentinel|auth)-(user|pass)) ";

    /// <summary>The part of <see cref="LoginLines"/> that can change between two runs of a region.</summary>
    public const string RegionLoginLines = "^(user|tls-(cert|key|ca-cert)-file) ";

    private readonly RedisNodeOptions _options;

    /// <param name="options">The options.</param>
    /// <param name="place">Returns the address for a node with the given name and role.</param>
    /// <exception cref="ArgumentException">An address is invalid, or two nodes have the same address.</exception>
    protected NodeLayout(RedisNodeOptions options, Func<string, RedisRole, RedisAddress> place)
    {
        options.Validate();
        _options = options;
        var nodes = new List<RedisNode>();
        foreach (var (name, role) in options.ListNodes())
        {
            var address = place(name, role);
            nodes.Add(new RedisNode(name, role, address.Host, address.Port));
        }

        Nodes = nodes;
        RequireDistinct([.. Nodes.Select(n => n.Address)]);
    }

    /// <summary>Gets all nodes, in the order in which to start them for the first time.</summary>
    public IReadOnlyList<RedisNode> Nodes { get; }

    /// <summary>Gets the administrator's credentials; null if the nodes need no password.</summary>
    public RedisLogin? Login => _options.Login;

    /// <summary>Gets the TLS settings; null if the nodes use plain text.</summary>
    public RedisTls? Tls => _options.Tls;

    /// <summary>Gets the connection string for services that have no user of their own.</summary>
    public virtual string ConnectionString => ConnectionStringFor(Login);

    /// <summary>Returns the absolute path of a node's directory, which contains its configuration and data.</summary>
    public static string DirectoryOf(RedisNode node, string root) => Path.Combine(Path.GetFullPath(root), node.Name);

    public static string ConfigurationPath(RedisNode node, string root)
    {
        var file = node.Role == RedisRole.Sentinel ? "sentinel.conf" : "redis.conf";
        return Path.Combine(DirectoryOf(node, root), file);
    }

    /// <summary>Returns the arguments for <c>redis-server</c> to start a node.</summary>
    public static IReadOnlyList<string> Arguments(RedisNode node, string root)
    {
        var path = ConfigurationPath(node, root);
        return node.Role == RedisRole.Sentinel ? [path, "--sentinel"] : [path];
    }

    /// <summary>Returns the node at an address that another node reports; null if there is none.</summary>
    public RedisNode? NodeAt(EndPoint? address) => Nodes.FirstOrDefault(n => n.Address.EndPoint.Equals(address));

    /// <summary>Returns the connection string for one of the <see cref="RedisNodeOptions.ServiceUsers"/>.</summary>
    /// <exception cref="ArgumentException">The user does not exist.</exception>
    public string ConnectionStringAs(string user)
    {
        if (!_options.ServiceUsers.Any(u => u.Name == user))
        {
            throw new ArgumentException($"There is no user '{user}'. Add it with WithUser.", nameof(user));
        }

        return ConnectionStringFor(_options.CommonUsers!.LoginOf(user));
    }

    /// <summary>Returns the connection string with the given credentials. Pass null to omit them.</summary>
    public abstract string ConnectionStringFor(RedisLogin? login);

    /// <summary>Returns the initial content of a node's configuration file.</summary>
    /// <param name="node">A node of this deployment.</param>
    /// <param name="dataDirectory">The path of the data directory on the node, such as <c>/data</c> in a container.</param>
    public abstract string ConfigurationText(RedisNode node, string dataDirectory);

    /// <summary>Creates the directories and configuration files of all nodes.</summary>
    public void WriteConfiguration(string root)
    {
        foreach (var node in Nodes)
        {
            WriteConfiguration(node, root);
        }
    }

    /// <summary>
    /// Creates a node's directory and configuration file. If the file exists, only its users, passwords and certificates are replaced,
    /// because Redis may have rewritten the rest.
    /// </summary>
    /// <param name="node">The node.</param>
    /// <param name="root">The deployment's root directory.</param>
    /// <exception cref="InvalidOperationException">The existing file has a different port or TLS setting.</exception>
    /// <exception cref="IOException">The directory or the file cannot be written.</exception>
    public void WriteConfiguration(RedisNode node, string root)
    {
        // The file can contain a password. Redis recreates the file with default permissions, so the directory must protect it.
        var directory = DirectoryOf(node, root);
        PrivateFiles.CreateDirectory(directory);

        var path = ConfigurationPath(node, root);
        var text = ConfigurationText(node, directory);
        if (!File.Exists(path))
        {
            PrivateFiles.Replace(path, text);
            return;
        }

        var existing = File.ReadAllLines(path);
        var port = Tls is null ? $"port {node.Port}" : $"tls-port {node.Port}";
        if (!existing.Contains(port))
        {
            throw new InvalidOperationException(
                $"The existing file {path} does not contain '{port}'. "
                + $"The port of {node.Name} or its TLS setting has changed. "
                + "Use the previous values, or delete the directory.");
        }

        // A generated password can change between runs. A region has none, and its agent may have changed masterauth.
        var pattern = text.Contains("\nrequirepass ", StringComparison.Ordinal) ? LoginLines : RegionLoginLines;
        var logins = text.Split('\n').Where(line => Regex.IsMatch(line, pattern));
        var otherLines = existing.Where(line => !Regex.IsMatch(line, pattern));
        PrivateFiles.Replace(path, string.Join('\n', [.. otherLines, .. logins, ""]));
    }

    protected static void RequireDistinct(List<RedisAddress> addresses)
    {
        var areValid = addresses.TrueForAll(a => IPAddress.TryParse(a.Host, out _) && a.Port is >= 1 and <= 65535);
        if (!areValid || addresses.Distinct().Count() < addresses.Count)
        {
            throw new ArgumentException(
                $"Each node needs an IP address and its own valid ports: {string.Join(", ", addresses)}.");
        }
    }

    public string BuildConnectionString(IEnumerable<RedisNode> nodes, string settings, RedisLogin? login)
        => $"{string.Join(',', nodes.Select(n => n.Address))}{settings}{login?.Suffix}{Tls?.Suffix}";
}
