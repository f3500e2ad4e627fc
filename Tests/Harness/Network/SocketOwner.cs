using System.Globalization;

namespace AspireRedis.Harness.Network;

/// <summary>Uses <c>/proc</c> to find the processes that own local TCP connections. Linux only.</summary>
internal static class SocketOwner
{
    private const string SocketLink = "socket:[";

    private static readonly string[] s_tables = ["/proc/net/tcp", "/proc/net/tcp6"];

    /// <summary>Determines which of the <paramref name="candidates"/> opened each loopback connection.</summary>
    /// <param name="connections">The source and destination ports of each connection.</param>
    /// <param name="candidates">The process IDs to search.</param>
    /// <returns>The process ID for each connection. Omits connections that no candidate owns.</returns>
    public static Dictionary<(int From, int To), int> Find(IReadOnlySet<(int From, int To)> connections, IEnumerable<int> candidates)
    {
        var wanted = new Dictionary<string, (int From, int To)>();
        foreach (var table in s_tables.Where(File.Exists))
        {
            foreach (var line in File.ReadLines(table).Skip(1))
            {
                // Columns: sl, local address, remote address, state, queues, timer, retransmits, uid, timeout, inode. Addresses are
                // hexadecimal. On the loopback interface, the two ports are enough to identify a connection.
                var fields = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
                if (fields.Length > 9 && connections.Contains((Port(fields[1]), Port(fields[2]))))
                {
                    wanted.TryAdd($"{SocketLink}{fields[9]}]", (Port(fields[1]), Port(fields[2])));
                }
            }
        }

        var owners = new Dictionary<(int From, int To), int>();
        foreach (var process in candidates)
        {
            foreach (var link in OpenSockets(process))
            {
                if (wanted.TryGetValue(link, out var connection))
                {
                    owners[connection] = process;
                }
            }
        }

        return owners;
    }

    private static int Port(string address) => int.Parse(address.AsSpan(address.IndexOf(':', StringComparison.Ordinal) + 1),
        NumberStyles.HexNumber, CultureInfo.InvariantCulture);

    private static IEnumerable<string> OpenSockets(int process)
    {
        string[] files;
        try
        {
            files = Directory.GetFiles($"/proc/{process}/fd");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The process has exited.
            yield break;
        }

        foreach (var file in files)
        {
            string? link;
            try
            {
                link = new FileInfo(file).LinkTarget;
            }
            catch (IOException)
            {
                // The file descriptor was closed in the meantime.
                continue;
            }

            if (link is not null && link.StartsWith(SocketLink, StringComparison.Ordinal))
            {
                yield return link;
            }
        }
    }
}
