using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Directs each connection attempt of a client to the current primary. The client has a single endpoint, which is named
/// after a Sentinel service or a shard. It keeps unsent commands and sends them after it reconnects.
/// </summary>
/// <param name="route">The route to the primary.</param>
/// <param name="inner">The tunnel that the options had before.</param>
/// <param name="waitForPrimaryAsync">Waits until the route has a primary.</param>
internal sealed class PrimaryTunnel(PrimaryRoute route, Tunnel? inner, Func<CancellationToken, Task> waitForPrimaryAsync)
    : DelegatingTunnel(inner)
{
    private readonly ConcurrentDictionary<EndPoint, EndPoint> _nodes = new();

    /// <summary>
    /// Makes clients with these options connect through this tunnel. Their only endpoint is <paramref name="name"/>,
    /// which never changes.
    /// </summary>
    public void ApplyTo(ConfigurationOptions options, string name)
    {
        options.SslClientAuthenticationOptions = NodeTls.Following(options, () => route.Primary);
        options.ServiceName = null;
        options.EndPoints.Clear();
        options.EndPoints.Add(new DnsEndPoint(name, 6379));

        // The name does not exist in DNS.
        options.ResolveDns = false;
        options.TieBreaker = "";
        options.Tunnel = this;
        FastReconnectPolicy.Use(options, route);
    }

    public override async ValueTask<EndPoint?> GetSocketConnectEndpointAsync(
        EndPoint endpoint,
        CancellationToken cancellationToken)
    {
        await waitForPrimaryAsync(cancellationToken).ConfigureAwait(false);
        var node = route.Primary!;
        var address = await NodeAddress.ResolveAsync(node, Inner, cancellationToken).ConfigureAwait(false);
        if (address is not null)
        {
            _nodes[address] = node;
        }

        return address;
    }

    protected override void OnConnected(Socket socket)
    {
        if (socket.RemoteEndPoint is { } address && _nodes.TryGetValue(address, out var node))
        {
            route.Register(socket, node, dedicated: false);
        }
    }
}
