using System.Net;

namespace AspireRedis.Topology;

/// <summary>The nodes of a deployment, with their addresses and configuration.</summary>
internal interface INodeLayout
{
    /// <summary>Gets all nodes, in the order in which to start them for the first time.</summary>
    IReadOnlyList<RedisNode> Nodes { get; }

    /// <summary>Gets the administrator's credentials; null if the nodes need no password.</summary>
    RedisLogin? Login { get; }

    /// <summary>Gets the TLS settings; null if the nodes use plain text.</summary>
    RedisTls? Tls { get; }

    /// <summary>Returns the node at an address; null if there is none.</summary>
    RedisNode? NodeAt(EndPoint? address);

    /// <summary>Returns the initial content of a node's configuration file.</summary>
    string ConfigurationText(RedisNode node, string dataDirectory);

    /// <summary>Creates a node's directory and configuration file. If the file exists, only its users are replaced.</summary>
    void WriteConfiguration(RedisNode node, string root);
}
