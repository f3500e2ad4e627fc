using System.Net;
using System.Net.Sockets;
using AspireRedis.Coordination.Common;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Parses and resolves node addresses. Sentinels and servers report the host and the port separately. The host can be
/// an IPv4 address, an IPv6 address or a name.
/// </summary>
internal static class NodeAddress
{
    // Half of the default connect timeout.
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(1);

    private static readonly Dictionary<(string Host, AddressFamily Family), Task<IPAddress[]>> s_lookUps = [];

    public static EndPoint? Parse(string? host, string? port)
    {
        if (string.IsNullOrEmpty(host) || !ushort.TryParse(port, out var number))
        {
            return null;
        }

        if (IPAddress.TryParse(host, out var address))
        {
            return new IPEndPoint(address, number);
        }

        return new DnsEndPoint(host, number);
    }

    public static (string Host, int Port) HostAndPort(EndPoint node) => node switch
    {
        IPEndPoint ip => (ip.Address.ToString(), ip.Port),
        DnsEndPoint name => (name.Host, name.Port),
        _ => throw new ArgumentException($"Unsupported endpoint type: {node}."),
    };

    /// <summary>Returns the endpoint, with <paramref name="port"/> if it has no port of its own.</summary>
    public static EndPoint WithDefaultPort(EndPoint node, int port) => node switch
    {
        DnsEndPoint { Port: 0 } name => new DnsEndPoint(name.Host, port, name.AddressFamily),
        IPEndPoint { Port: 0 } ip => new IPEndPoint(ip.Address, port),
        _ => node,
    };

    /// <summary>
    /// Resolves a node to an IP address, through the tunnel if there is one. A connected socket exposes only its IP
    /// address, so this address is needed to identify the node later.
    /// </summary>
    public static async ValueTask<EndPoint?> ResolveAsync(
        EndPoint node,
        Tunnel? tunnel,
        CancellationToken cancellationToken)
    {
        var target = node;
        if (tunnel is not null)
        {
            target = await tunnel.GetSocketConnectEndpointAsync(node, cancellationToken).ConfigureAwait(false);
        }

        return target is null ? null : await ResolveAsync(target, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Resolves a node's host name to an address that accepts connections.</summary>
    /// <exception cref="SocketException">The name cannot be resolved.</exception>
    public static async ValueTask<EndPoint> ResolveAsync(EndPoint node, CancellationToken cancellationToken)
    {
        if (node is NamedEndPoint named)
        {
            using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            timeout.CancelAfter(s_timeout);
            try
            {
                return await ResolveAsync(new DnsEndPoint(named.Host, named.Port), timeout.Token).ConfigureAwait(false);
            }
            catch (Exception e)
                when (!cancellationToken.IsCancellationRequested && e is SocketException or OperationCanceledException)
            {
                // The name may be valid only inside the nodes' own network.
                return new IPEndPoint(named.Address, named.Port);
            }
        }

        if (node is not DnsEndPoint name)
        {
            return node;
        }

        var addresses = await LookUpAsync(name).WaitAsync(cancellationToken).ConfigureAwait(false);
        return await FindListeningAsync(addresses, name.Port, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Returns the first address that accepts a connection. If none does, returns the first address in the list. A
    /// server may listen on only one of its addresses. For example, <c>localhost</c> is both ::1 and 127.0.0.1.
    /// </summary>
    internal static async Task<IPEndPoint> FindListeningAsync(
        IPAddress[] addresses,
        int port,
        CancellationToken cancellationToken)
    {
        if (addresses.Length > 1)
        {
            using var attempts = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            attempts.CancelAfter(s_timeout);
            var token = attempts.Token;
            var connects = addresses.Select(address => TryConnectAsync(new IPEndPoint(address, port), token));
            await foreach (var attempt in Task.WhenEach(connects).ConfigureAwait(false))
            {
                if (await attempt.ConfigureAwait(false) is { } listening)
                {
                    await attempts.CancelAsync().ConfigureAwait(false);
                    return listening;
                }
            }
        }

        return new IPEndPoint(addresses[0], port);
    }

    /// <summary>
    /// Joins a running look-up of the name, or starts one. .NET runs the look-ups of one name in turn, so each caller would otherwise
    /// wait for all earlier ones.
    /// </summary>
    private static Task<IPAddress[]> LookUpAsync(DnsEndPoint name)
    {
        var key = (name.Host, name.AddressFamily);
        lock (s_lookUps)
        {
            if (!s_lookUps.TryGetValue(key, out var lookUp) || lookUp.IsCompleted)
            {
                lookUp = Background.Start(() => Dns.GetHostAddressesAsync(name.Host, name.AddressFamily)).Observed();
                s_lookUps[key] = lookUp;
            }

            return lookUp;
        }
    }

    private static async Task<IPEndPoint?> TryConnectAsync(IPEndPoint address, CancellationToken cancellationToken)
    {
        try
        {
            using var socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            await socket.ConnectAsync(address, cancellationToken).ConfigureAwait(false);
            return address;
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            return null;
        }
    }
}

/// <summary>
/// The address of a node that also announces a host name. Clients connect to the name, and expect it in the node's
/// certificate. Comparisons ignore the name, because other nodes report only the address.
/// </summary>
internal sealed class NamedEndPoint(IPAddress address, int port, string host) : IPEndPoint(address, port)
{
    public string Host { get; } = host;
}
