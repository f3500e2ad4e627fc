using System.Net;
using System.Net.Sockets;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Passes each step of a connection attempt on to another tunnel. Derived classes override the steps that they need.
/// </summary>
internal abstract class DelegatingTunnel(Tunnel? inner) : Tunnel
{
    /// <summary>
    /// Gets the tunnel that the options had before. That tunnel can translate reported addresses into reachable ones.
    /// </summary>
    public Tunnel? Inner => inner;

    public override ValueTask<EndPoint?> GetSocketConnectEndpointAsync(
        EndPoint endpoint,
        CancellationToken cancellationToken)
        => inner?.GetSocketConnectEndpointAsync(endpoint, cancellationToken) ?? new(endpoint);

    public sealed override ValueTask BeforeSocketConnectAsync(
        EndPoint endPoint,
        ConnectionType connectionType,
        Socket? socket,
        CancellationToken cancellationToken)
        => inner?.BeforeSocketConnectAsync(endPoint, connectionType, socket, cancellationToken) ?? default;

    public sealed override ValueTask<Stream?> BeforeAuthenticateAsync(
        EndPoint endpoint,
        ConnectionType connectionType,
        Socket? socket,
        CancellationToken cancellationToken)
    {
        if (socket is not null)
        {
            OnConnected(socket);
        }

        return inner?.BeforeAuthenticateAsync(endpoint, connectionType, socket, cancellationToken) ?? default;
    }

    /// <summary>
    /// Called for each new socket before the client uses it. An exception makes the connection attempt fail.
    /// </summary>
    protected virtual void OnConnected(Socket socket) { }
}
