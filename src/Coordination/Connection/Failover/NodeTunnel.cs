using System.Net;
using System.Net.Sockets;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>Lets a dedicated connection reach its node only while the node is the primary.</summary>
internal sealed class NodeTunnel(PrimaryRoute route, EndPoint node, Tunnel? inner) : DelegatingTunnel(inner)
{
    public override ValueTask<EndPoint?> GetSocketConnectEndpointAsync(EndPoint endpoint, CancellationToken cancellationToken)
        => node.Equals(route.Primary)
            ? NodeAddress.ResolveAsync(node, Inner, cancellationToken)
            : throw new IOException($"{EndPointCollection.ToString(node)} is no longer the primary.");

    protected override void OnConnected(Socket socket) => route.Register(socket, node, dedicated: true);
}
