using System.Net;
using System.Net.Sockets;

namespace AspireRedis.Topology;

/// <summary>
/// Finds free TCP ports on the loopback interface. A port stays reserved until it is released or the process ends. Other processes
/// that use this class respect the reservation. Safe for concurrent use.
/// </summary>
internal static class PortAllocator
{
    // The range is below the ports in the launch profiles of Aspire's templates. It is also below the default ephemeral port range,
    // so an outgoing connection cannot take a node's port while the node is down.
    public const int MinPort = 10000;
    public const int MaxPort = 14999;

    private static readonly Lock s_lock = new();

    // A port must stay reserved while its server is down, so the process also binds the UDP port with the same number. The operating system
    // frees the UDP port when the process ends, even after a crash.
    private static readonly Dictionary<int, Socket> s_reserved = [];

    /// <summary>Reserves a free port, and returns it.</summary>
    /// <exception cref="InvalidOperationException">No free port was found.</exception>
    public static int Next()
    {
        lock (s_lock)
        {
            for (var attempt = 0; attempt < 1000; attempt++)
            {
                var port = Random.Shared.Next(MinPort, MaxPort + 1);
                if (IsFree(port) && Reserve(port))
                {
                    return port;
                }
            }
        }

        throw new InvalidOperationException(
            $"No free TCP port was found between {MinPort} and {MaxPort}. Stop programs that use many of these ports.");
    }

    /// <summary>Returns the preferred port if it is free; otherwise, another one.</summary>
    /// <param name="preferred">The preferred port.</param>
    /// <exception cref="InvalidOperationException">No free port was found.</exception>
    public static int Next(int preferred)
    {
        lock (s_lock)
        {
            if (IsFree(preferred) && Reserve(preferred))
            {
                return preferred;
            }
        }

        return Next();
    }

    public static void Release(int port)
    {
        lock (s_lock)
        {
            s_reserved.Remove(port, out var reservation);
            reservation?.Dispose();
        }
    }

    /// <summary>Returns true if no program listens on a port. Ignores reservations.</summary>
    public static bool IsFree(int port)
    {
        // Binds without listening. A child process that starts while this socket is open inherits it and holds it briefly. If the
        // socket were listening, the caller could not use the port during that time.
        using var probe = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            probe.Bind(new IPEndPoint(IPAddress.Loopback, port));
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    private static bool Reserve(int port)
    {
        if (s_reserved.ContainsKey(port))
        {
            return false;
        }

        var reservation = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp)
        {
            ExclusiveAddressUse = true,
        };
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
}
