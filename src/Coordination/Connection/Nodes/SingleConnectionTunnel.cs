using System.Net;
using System.Net.Sockets;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Prevents a client from reconnecting. Otherwise, it could reach a different server that now uses the same address. That server would
/// receive acknowledgements for entries that it never delivered.
/// </summary>
internal sealed class SingleConnectionTunnel(Tunnel? inner) : Tunnel
{
    private volatile bool _isClosed;

    /// <summary>Blocks new connections. The existing connection stays open.</summary>
    public void Close() => _isClosed = true;

    public override ValueTask<EndPoint?> GetSocketConnectEndpointAsync(EndPoint endpoint, CancellationToken cancellationToken)
        => _isClosed ? throw new IOException("A dedicated connection does not reconnect.")
            : inner?.GetSocketConnectEndpointAsync(endpoint, cancellationToken)
            ?? base.GetSocketConnectEndpointAsync(endpoint, cancellationToken);

    public override ValueTask BeforeSocketConnectAsync(EndPoint endPoint, ConnectionType connectionType, Socket? socket,
        CancellationToken cancellationToken)
        => inner?.BeforeSocketConnectAsync(endPoint, connectionType, socket, cancellationToken) ?? default;

    public override ValueTask<Stream?> BeforeAuthenticateAsync(EndPoint endpoint, ConnectionType connectionType, Socket? socket,
        CancellationToken cancellationToken)
        => inner?.BeforeAuthenticateAsync(endpoint, connectionType, socket, cancellationToken) ?? default;
}
