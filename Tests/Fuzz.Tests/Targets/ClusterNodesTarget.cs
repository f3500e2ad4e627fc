using System.Net;
using System.Text;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>A node's description of its cluster, as <c>CLUSTER NODES</c> returns it.</summary>
internal sealed class ClusterNodesTarget : IFuzzTarget
{
    public string Name => "cluster-nodes";

    public void Read(byte[] input)
    {
        var text = Encoding.UTF8.GetString(input);
        try
        {
            var view = ClusterView.Parse(text, new IPEndPoint(IPAddress.Loopback, 7001));
            new SlotClaims(TimeProvider.System).Apply(view);
            var replicas = new ClusterReplicas();
            replicas.Apply(view);
            replicas.About(view.Nodes[0].Id);
        }
        catch (FormatException)
        {
            // The expected exception for an invalid reply.
        }
    }
}
