using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace AspireRedis.Topology;

/// <summary>
/// Finds free TCP ports on the loopback interface. A port stays reserved until the process ends. Other processes that use this class
/// respect the reservation. Safe for concurrent use.
/// </summary>
internal static class PortAllocator
{
    /// <summary>The start of the range. It is above the ports that the launch profiles in Aspire's templates use.</summary>
    public const int Lowest = 24000;

    private const int UsualFirstEphemeral = 32768;

    private static readonly Lock s_gate = new();

    // A port must stay reserved while its server is down, so the process also binds the UDP port with the same number. The operating system
    // frees the UDP port when the process ends, even after a crash.
    private static readonly Dictionary<int, Socket> s_reserved = [];
    private static readonly int s_firstEphemeral = ReadFirstEphemeral();

    /// <summary>Returns a free port, but never the same one twice in a process.</summary>
    /// <exception cref="InvalidOperationException">No free port was found.</exception>
    public static int Next()
    {
        lock (s_gate)
        {
            for (var attempt = 0; attempt < 1000; attempt++)
            {
                // Avoids ephemeral ports if possible. While a node is down, an outgoing connection could take its port. A client that keeps
                // reconnecting could even connect to itself.
                var port = s_firstEphemeral - Lowest >= 2000 ? TryListen(Random.Shared.Next(Lowest, s_firstEphemeral)) : TryListen(0);
                if (port is not null && Reserve(port.Value))
                {
                    return port.Value;
                }
            }
        }

        throw new InvalidOperationException(
            "No free TCP port was found on the loopback interface after 1000 attempts. Stop programs that use many ports.");
    }

    /// <summary>Returns the preferred port if it is free; otherwise, another one.</summary>
    /// <param name="preferred">The preferred port.</param>
    /// <exception cref="InvalidOperationException">No free port was found.</exception>
    public static int Next(int preferred)
    {
        lock (s_gate)
        {
            if (TryListen(preferred) is not null && Reserve(preferred))
            {
                return preferred;
            }
        }

        return Next();
    }

    private static int? TryListen(int port)
    {
        using var listener = new TcpListener(IPAddress.Loopback, port);
        try
        {
            listener.Start();
            return ((IPEndPoint)listener.LocalEndpoint).Port;
        }
        catch (SocketException)
        {
            return null;
        }
    }

    private static bool Reserve(int port)
    {
        if (s_reserved.ContainsKey(port))
        {
            return false;
        }

        var reservation = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp) { ExclusiveAddressUse = true };
        try
        {
            reservation.Bind(new IPEndPoint(IPAddress.Loopback, port));
        }
        catch (SocketException)
        {
            reservation.Dispose();
            return false;
        }

        s_reserved.Add(port, reservation);
        return true;
    }

    private static int ReadFirstEphemeral()
    {
        try
        {
            var range = File.ReadAllText("/proc/sys/net/ipv4/ip_local_port_range")
                .Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
            return Math.Min(int.Parse(range[0], CultureInfo.InvariantCulture), UsualFirstEphemeral);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or FormatException or IndexOutOfRangeException)
        {
            return UsualFirstEphemeral;
        }
    }
}
