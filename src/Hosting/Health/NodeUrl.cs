using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Health;

/// <summary>Creates a node's entry in the dashboard's URLs column. The entry also shows the node's current role.</summary>
internal static class NodeUrl
{
    public static UrlSnapshot Of(RedisDeploymentResource deployment, RedisNode node, string text)
    {
        var address = deployment.ReachedAt(node);
        var scheme = deployment.TlsEnabled ? "rediss" : "redis";
        return new(NodeAnnotations.EndpointName, $"{scheme}://{address}", IsInternal: false)
        {
            DisplayProperties = new($"{text} ({address})", 0),
        };
    }
}
