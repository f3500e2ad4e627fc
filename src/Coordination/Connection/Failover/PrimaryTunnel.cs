using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using AspireRedis.Coordination.Common;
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
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromMilliseconds(500);

    private readonly ConcurrentDictionary<EndPoint, EndPoint> _nodes = new();
    private int _connectTimeout;

    /// <summary>
    /// Makes clients with these options connect through this tunnel. Their only endpoint is <paramref name="name"/>,
    /// which never changes.
    /// </summary>
    public void ApplyTo(ConfigurationOptions options, string name)
    {
        _connectTimeout = options.ConnectTimeout;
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
        // After an exception, the client waits for the rest of its connect timeout. So keep trying until then.
        using var attempt = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        attempt.CancelAfter(_connectTimeout);
        await waitForPrimaryAsync(attempt.Token).ConfigureAwait(false);
        while (true)
        {
            var changed = route.Changed;
            var node = route.Primary!;
            var resolving = NodeAddress.ResolveAsync(node, Inner, attempt.Token).AsTask().Observed();
            await Task.WhenAny(resolving, changed).ConfigureAwait(false);
            if (resolving.IsCompletedSuccessfully && !changed.IsCompleted)
            {
                return Remember(node, await resolving.ConfigureAwait(false));
            }

            await changed.WaitAsync(s_retryInterval, route.Clock, attempt.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            attempt.Token.ThrowIfCancellationRequested();
        }
    }

    protected override void OnConnected(Socket socket)
    {
        if (socket.RemoteEndPoint is { } address && _nodes.TryGetValue(address, out var node))
        {
            route.Register(socket, node, dedicated: false);
        }
    }

    private EndPoint? Remember(EndPoint node, EndPoint? address)
    {
        if (address is not null)
        {
            _nodes[address] = node;
        }

        return address;
    }
}
