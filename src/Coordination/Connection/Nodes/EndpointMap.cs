using System.Net;
using System.Net.Sockets;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Maps the addresses that Sentinels and nodes report to addresses that this instance can reach. The two differ, for
/// example, if only the nodes run in containers.
/// </summary>
/// <remarks>
/// Only sockets use the mapped address. Certificates, logs and traces use the node's own address. Host names are
/// resolved for each connection; see <see cref="NodeAddress"/>. Immutable and safe for concurrent use.
/// </remarks>
internal sealed class EndpointMap : Tunnel
{
    private readonly Dictionary<EndPoint, EndPoint> _map;

    private EndpointMap(Dictionary<EndPoint, EndPoint> map) => _map = map;

    /// <summary>Gets an empty map, which leaves all addresses unchanged.</summary>
    public static EndpointMap Empty { get; } = new([]);

    /// <summary>Parses a map.</summary>
    /// <param name="text">
    /// The map, such as <c>10.0.0.10:6379=127.0.0.1:31001,...</c>. IPv6 addresses need brackets.
    /// </param>
    /// <exception cref="FormatException">The map is invalid. The message contains the invalid entry.</exception>
    public static EndpointMap Parse(string text)
    {
        var map = new Dictionary<EndPoint, EndPoint>();
        foreach (var entry in text.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
        {
            if (entry.Split('=') is not [var from, var to]
                || !TryParse(from, out var address)
                || !TryParse(to, out var target)
                || !map.TryAdd(address, target))
            {
                throw new FormatException(
                    $"Invalid entry '{entry}' in the endpoint map. Use address:port=address:port, "
                    + "and map each address only once.");
            }
        }

        return new(map);
    }

    /// <summary>Applies the map to all server and Sentinel connections that use <paramref name="options"/>.</summary>
    public void ApplyTo(ConfigurationOptions options) => options.Tunnel = this;

    /// <inheritdoc/>
    public override async ValueTask<EndPoint?> GetSocketConnectEndpointAsync(
        EndPoint endpoint,
        CancellationToken cancellationToken)
    {
        var target = Of(endpoint);
        try
        {
            return await NodeAddress.ResolveAsync(target, cancellationToken).ConfigureAwait(false);
        }
        catch (SocketException)
        {
            // The client resolves the name again and reports the failure.
            return target;
        }
    }

    /// <summary>Returns the mapped address. If there is none, returns the address unchanged.</summary>
    public EndPoint Of(EndPoint endpoint) => _map.GetValueOrDefault(endpoint, endpoint);

    private static bool TryParse(string text, out EndPoint endpoint)
    {
        // TryParse returns port 0 if the text has no port.
        var parsed = IPEndPoint.TryParse(text, out var found) && found.Port != 0;
        endpoint = found!;
        return parsed;
    }
}
