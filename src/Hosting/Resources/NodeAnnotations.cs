using Aspire.Hosting.ApplicationModel;

namespace AspireRedis.Hosting.Resources;

/// <summary>Provides access to a node's only endpoint, and to its state.</summary>
internal static class NodeAnnotations
{
    public const string EndpointName = "tcp";

    public static EndpointAnnotation Endpoint(this IRedisNodeResource node)
        => node.Annotations.OfType<EndpointAnnotation>().Single(e => e.Name == EndpointName);

    /// <summary>Returns the node's port on this machine.</summary>
    public static int HostPort(this IRedisNodeResource node) => node.Endpoint().Port!.Value;

    public static NodeState State(this IRedisNodeResource node) => node.Annotations.OfType<NodeState>().Single();

    /// <summary>Lets the node start without waiting for other nodes.</summary>
    public static void ClearStartOrder(this IRedisNodeResource node)
    {
        var waits = node.Annotations.OfType<WaitAnnotation>().Where(w => w.Resource is IRedisNodeResource).ToList();
        foreach (var wait in waits)
        {
            node.Annotations.Remove(wait);
        }
    }
}
