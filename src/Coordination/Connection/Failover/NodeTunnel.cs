using System.Net;
using System.Net.Sockets;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>Lets a dedicated connection reach its node only while the node is the primary.</summary>
internal sealed class NodeTunnel(PrimaryRoute route, EndPoint node, Tunnel? inner) : DelegatingTunnel(inner)
{
    public override ValueTask<EndPoint?> GetSocketConnectEndpointAsync(
        EndPoint endpoint,
        CancellationToken cancellationToken)
    {
        if (!node.Equals(route.Primary))
        {
            throw new IOException($"{EndPointCollection.ToString(node)} is no longer the primary.");
        }

        return NodeAddress.ResolveAsync(node, Inner, cancellationToken);
    }

    protected override void OnConnected(Socket socket) => route.Register(socket, node, dedicated: true);
}
