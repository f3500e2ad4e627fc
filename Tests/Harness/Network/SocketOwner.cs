using System.Globalization;

namespace AspireRedis.Harness.Network;

/// <summary>Uses <c>/proc</c> to find the processes that own local TCP connections. Linux only.</summary>
internal static class SocketOwner
{
    private const string SocketLink = "socket:[";
    private const string ClosedInode = "0";

    private static readonly string[] s_tables = ["/proc/net/tcp", "/proc/net/tcp6"];

    /// <summary>Determines which of the <paramref name="candidates"/> opened each loopback connection.</summary>
    /// <param name="connections">The source and destination ports of each connection.</param>
    /// <param name="candidates">The process IDs to search.</param>
    /// <returns>The process ID for each connection. Omits connections that no candidate owns.</returns>
    public static Dictionary<(int From, int To), int> Find(IReadOnlySet<(int From, int To)> connections, IEnumerable<int> candidates)
    {
        var wanted = new Dictionary<string, (int From, int To)>();
        Span<Range> fields = stackalloc Range[11];
        foreach (var line in s_tables.Where(File.Exists).SelectMany(table => File.ReadLines(table).Skip(1)))
        {
            // Columns: sl, local address, remote address, state, queues, timer, retransmits, uid, timeout, inode. Addresses are
            // hexadecimal. On the loopback interface, the two ports are enough to identify a connection.
            var text = line.AsSpan();
            text.Split(fields, ' ', StringSplitOptions.RemoveEmptyEntries);
            var connection = (Port(text[fields[1]]), Port(text[fields[2]]));
            if (connections.Contains(connection) && text[fields[9]] is not ClosedInode)
            {
                wanted.TryAdd($"{SocketLink}{text[fields[9]]}]", connection);
            }
        }

        var owners = new Dictionary<(int From, int To), int>();
        foreach (var process in candidates.TakeWhile(_ => wanted.Count > 0))
        {
            foreach (var link in OpenSockets(process))
            {
                if (wanted.Remove(link, out var connection))
                {
                    owners[connection] = process;
                }
            }
        }

        return owners;
    }

    private static int Port(ReadOnlySpan<char> address)
        => int.Parse(address[(address.IndexOf(':') + 1)..], NumberStyles.HexNumber, CultureInfo.InvariantCulture);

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
