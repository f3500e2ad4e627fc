using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>Reads the state of one server.</summary>
internal static class ServerReader
{
    private const int Trips = 5;

    // Reads only these settings, because others contain passwords.
    private static readonly string[] s_settings =
    [
        "appendfsync", "appendonly", "bind", "client-output-buffer-limit", "cluster-require-full-coverage", "maxmemory", "maxmemory-policy",
        "min-replicas-to-write", "repl-backlog-size", "repl-diskless-sync-delay", "replica-priority", "save", "tcp-keepalive", "timeout",
    ];

    // StackExchange.Redis tries these commands when it connects, but works without them (docs/security.md).
    private static readonly string[] s_dispensable =
        ["config", "info", "cluster", "command", "client", "__Booksleeve_TieBreak", "__Booksleeve_MasterChanged"];

    public static async Task<Server> ReadAsync(Visit node, bool isEncrypted, CancellationToken cancellationToken)
    {
        var info = NodeFields.OfInfo((string)(await node.Link.ExecuteAsync(cancellationToken, "INFO"))!);
        var settings = Replies.Texts(await node.TryAsync(cancellationToken, ["CONFIG", "GET", .. s_settings]));
        // Vendors remove CONFIG, or let it report only a few settings.
        var isManaged = settings.Count == 0 && !node.LacksPermission;
        var (roundTrip, clock) = await TimeAsync(node, cancellationToken);
        return new Server(node.Link.Name, node.IsLocal, isEncrypted, node.IsOpen, info, settings, roundTrip, clock,
            await AlmightyAsync(node, cancellationToken), await RefusalsAsync(node, cancellationToken),
            node.IsLocal && !isManaged && info.Find("process_id") is { } id ? MachineOf(id) : null)
        { IsManaged = isManaged };
    }

    private static async Task<(TimeSpan RoundTrip, TimeSpan Clock)> TimeAsync(Visit node, CancellationToken cancellationToken)
    {
        var (best, clock) = (TimeSpan.MaxValue, TimeSpan.Zero);
        for (var i = 0; i < Trips; i++)
        {
            var before = DateTimeOffset.UtcNow;
            if (Replies.Items(await node.TryAsync(cancellationToken, "TIME")) is not [string seconds, string microseconds])
            {
                return (TimeSpan.Zero, TimeSpan.Zero);
            }
            var after = DateTimeOffset.UtcNow;
            if (after - before < best)
            {
                best = after - before;
                var there = DateTimeOffset.UnixEpoch.AddSeconds(long.Parse(seconds, CultureInfo.InvariantCulture))
                    .AddMicroseconds(long.Parse(microseconds, CultureInfo.InvariantCulture));
                clock = there - before - (best / 2);
            }
        }
        return (best, clock);
    }

    /// <summary>Returns the services that connect as a user with all permissions. Only services give their connections a name.</summary>
    private static async Task<IReadOnlyList<string>> AlmightyAsync(Visit node, CancellationToken cancellationToken)
    {
        var clients = ((string?)await node.TryAsync(cancellationToken, "CLIENT", "LIST") ?? "").Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => line.Split(' ').Select(f => f.Split('=', 2)).Where(f => f.Length == 2)
                .DistinctBy(f => f[0]).ToDictionary(f => f[0], f => f[1], StringComparer.Ordinal));
        var users = clients
            .Where(c => c.GetValueOrDefault("name") is { Length: > 0 } name && name != Visit.ClientName
                && !name.StartsWith("sentinel-", StringComparison.Ordinal))
            .GroupBy(c => c.GetValueOrDefault("user", "default"), c => c["name"].Split(':')[0], StringComparer.Ordinal);
        List<string> almighty = [];
        foreach (var user in users)
        {
            // DRYRUN checks the permission without running the command.
            if (await node.TryAsync(cancellationToken, "ACL", "DRYRUN", user.Key, "FLUSHALL") is "OK")
            {
                almighty.Add($"{string.Join(", ", user.Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal))} as {user.Key}");
            }
        }
        return almighty;
    }

    private static async Task<IReadOnlyList<Refusal>> RefusalsAsync(Visit node, CancellationToken cancellationToken)
        => [.. Replies.Items(await node.TryAsync(cancellationToken, "ACL", "LOG")).Select(Replies.Fields)
            .Where(entry => entry["reason"] is "command" or "key" or "channel"
                && !s_dispensable.Contains(((string)entry["object"]!).Split('|')[0], StringComparer.OrdinalIgnoreCase)
                // In a cluster, StackExchange.Redis tries to write a key of random bytes to find out whether a node is a replica.
                && !((string)entry["object"]!).Any(c => !char.IsAscii(c) || char.IsControl(c))
                && !((string)entry["client-info"]!).Contains($" name={Visit.ClientName} ", StringComparison.Ordinal))
            .GroupBy(entry => ((string)entry["username"]!, entry["reason"] switch { "command" => "+", "key" => "~", _ => "&" } + entry["object"]))
            .Select(g => new Refusal(g.Key.Item1, g.Key.Item2, g.Sum(entry => (long)entry["count"]!)))];

    /// <summary>Returns the state of the server's machine; null if the server is remote or in a container.</summary>
    private static Machine? MachineOf(string processId)
    {
        try
        {
            if (!LocalServer.Is(processId))
            {
                return null;
            }
            // By default, a Redis server disables huge pages for its own process.
            var isExempt = File.ReadLines($"/proc/{processId}/status").Any(l => l.StartsWith("THP_enabled:", StringComparison.Ordinal) && l.EndsWith('0'));
            return new Machine(
                !isExempt && File.ReadAllText("/sys/kernel/mm/transparent_hugepage/enabled").Contains("[always]", StringComparison.Ordinal),
                int.Parse(File.ReadAllText("/proc/sys/vm/overcommit_memory"), CultureInfo.InvariantCulture),
                LocalServer.DiskOf(processId));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }
}
