using System.Net;
using System.Net.Sockets;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Lets a dedicated connection reach its node once, and only while the node is the primary. A client that reconnected
/// could reach another server at the same address.
/// </summary>
internal sealed class DedicatedTunnel(EndPoint node, PrimaryRoute? route, Tunnel? inner) : DelegatingTunnel(inner)
{
    private volatile bool _isClosed;

    /// <summary>Blocks new connections. The existing connection stays open.</summary>
    public void Close() => _isClosed = true;

    public override ValueTask<EndPoint?> GetSocketConnectEndpointAsync(EndPoint endpoint, CancellationToken cancellationToken)
    {
        if (_isClosed)
        {
            throw new IOException("A dedicated connection does not reconnect.");
        }

        if (route is null)
        {
            return base.GetSocketConnectEndpointAsync(endpoint, cancellationToken);
        }

        if (!node.Equals(route.Primary))
        {
            throw new IOException($"{EndPointCollection.ToString(node)} is no longer the primary.");
        }

        return NodeAddress.ResolveAsync(node, Inner, cancellationToken);
    }

    protected override void OnConnected(Socket socket) => route?.Register(socket, node, dedicated: true);
}
