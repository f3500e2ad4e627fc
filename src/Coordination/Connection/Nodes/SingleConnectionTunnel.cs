using System.Net;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Prevents a client from reconnecting. Otherwise, it could reach a different server that now uses the same address.
/// That server would receive acknowledgements for entries that it never delivered.
/// </summary>
internal sealed class SingleConnectionTunnel(Tunnel? inner) : DelegatingTunnel(inner)
{
    private volatile bool _isClosed;

    /// <summary>Blocks new connections. The existing connection stays open.</summary>
    public void Close() => _isClosed = true;

    public override ValueTask<EndPoint?> GetSocketConnectEndpointAsync(
        EndPoint endpoint,
        CancellationToken cancellationToken)
        => _isClosed ? throw new IOException("A dedicated connection does not reconnect.")
            : base.GetSocketConnectEndpointAsync(endpoint, cancellationToken);
}
