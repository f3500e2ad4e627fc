using System.Net;

namespace AspireRedis.Coordination;

/// <summary>Finds Redis servers that run on this machine outside a container. This works only on Linux.</summary>
internal static class LocalServer
{
    /// <summary>Returns whether an address is <c>localhost</c> or a loopback address.</summary>
    public static bool IsLoopback(EndPoint? node)
        => node is DnsEndPoint { Host: "localhost" } || (node is IPEndPoint ip && IPAddress.IsLoopback(ip.Address));

    /// <summary>Returns whether a server's process runs on this machine. Call this only for servers with a loopback address.</summary>
    /// <param name="processId">The field <c>process_id</c> of <c>INFO</c>.</param>
    public static bool Is(string processId)
    {
        try
        {
            var name = File.ReadAllText($"/proc/{processId}/comm");
            return name.StartsWith("redis", StringComparison.Ordinal)
                || name.StartsWith("valkey", StringComparison.Ordinal);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>Returns the free bytes on the disk that stores the server's data; null if it is not known.</summary>
    /// <inheritdoc cref="Is"/>
    public static long? FreeDiskOf(string processId)
    {
        try
        {
            // The working directory of a server is its data directory.
            var link = new DirectoryInfo($"/proc/{processId}/cwd");
            if (!Is(processId) || link.ResolveLinkTarget(returnFinalTarget: true) is not { } directory)
            {
                return null;
            }

            return new DriveInfo(directory.FullName).AvailableFreeSpace;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }
}
