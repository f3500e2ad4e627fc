using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>Reads the state of one server.</summary>
internal static class ServerReader
{
    private const int RoundTrips = 5;

    // Reads only these settings, because others contain passwords.
    private static readonly string[] s_settings =
    [
        "appendfsync",
        "bind",
        "client-output-buffer-limit",
        "cluster-node-timeout",
        "cluster-replica-validity-factor",
        "cluster-require-full-coverage",
        "maxmemory",
        "min-replicas-to-write",
        "repl-backlog-size",
        "repl-diskless-sync-delay",
        "replica-priority",
        "tcp-keepalive",
        "timeout",
    ];

    // StackExchange.Redis tries these commands and keys when it connects, but works without them (docs/guides/security.md).
    private static readonly string[] s_optional =
        ["config", "info", "cluster", "command", "client", "__Booksleeve_TieBreak", "__Booksleeve_MasterChanged"];

    public static async Task<Server> ReadAsync(NodeSession node, bool isEncrypted, CancellationToken cancellationToken)
    {
        var info = NodeFields.OfInfo((string)(await node.Link.ExecuteAsync(cancellationToken, "INFO"))!);
        var settings = FieldsOf(await node.TryAsync(cancellationToken, ["CONFIG", "GET", .. s_settings]));
        // Vendors remove CONFIG, or let it report only a few settings.
        var isManaged = settings.All.Count == 0 && !node.LacksPermission;
        var (roundTrip, clock) = await MeasureTimeAsync(node, cancellationToken);
        return new Server(
            node.Link.Name,
            node.IsLocal,
            isEncrypted,
            node.IsOpen,
            info,
            settings,
            roundTrip,
            clock,
            await FindUnrestrictedServicesAsync(node, cancellationToken),
            await FindMissingPermissionsAsync(node, cancellationToken),
            node.IsLocal && !isManaged && info.Find("process_id") is { } id ? MachineOf(id) : null)
        {
            IsManaged = isManaged,
        };
    }

    private static async Task<(TimeSpan RoundTrip, TimeSpan Clock)> MeasureTimeAsync(
        NodeSession node,
        CancellationToken cancellationToken)
    {
        var shortest = TimeSpan.MaxValue;
        var clockOffset = TimeSpan.Zero;
        for (var i = 0; i < RoundTrips; i++)
        {
            var sent = DateTimeOffset.UtcNow;
            if (await node.TryAsync(cancellationToken, "TIME") is not (object?[] and [string seconds, string micros]))
            {
                return default;
            }

            var roundTrip = DateTimeOffset.UtcNow - sent;
            if (roundTrip < shortest)
            {
                var serverTime = DateTimeOffset.UnixEpoch
                    .AddSeconds(long.Parse(seconds, CultureInfo.InvariantCulture))
                    .AddMicroseconds(long.Parse(micros, CultureInfo.InvariantCulture));
                shortest = roundTrip;
                clockOffset = serverTime - sent - (roundTrip / 2);
            }
        }

        return (shortest, clockOffset);
    }

    /// <summary>Returns the services that connect as a user with all permissions.</summary>
    private static async Task<List<string>> FindUnrestrictedServicesAsync(
        NodeSession node,
        CancellationToken cancellationToken)
    {
        var clients = (string?)await node.TryAsync(cancellationToken, "CLIENT", "LIST") ?? "";
        var servicesByUser = clients
            .Split('\n')
            .Where(client => IsService(FieldOf(client, "name")))
            .GroupBy(client => FieldOf(client, "user") ?? "default", client => FieldOf(client, "name")!.Split(':')[0]);

        List<string> unrestricted = [];
        foreach (var services in servicesByUser)
        {
            // DRYRUN checks the permission without running the command.
            if (await node.TryAsync(cancellationToken, "ACL", "DRYRUN", services.Key, "FLUSHALL") is "OK")
            {
                var names = services.Distinct().Order(StringComparer.Ordinal);
                unrestricted.Add($"unrestricted user: {string.Join(", ", names)} as {services.Key}");
            }
        }

        return unrestricted;
    }

    /// <summary>Returns a field from a line of <c>CLIENT LIST</c>; null if it is missing.</summary>
    private static string? FieldOf(string client, string name)
    {
        var prefix = $"{name}=";
        var field = client.Split(' ').FirstOrDefault(text => text.StartsWith(prefix, StringComparison.Ordinal));
        return field?[prefix.Length..];
    }

    // Apart from Sentinels and this tool, only services give their connections a name.
    private static bool IsService(string? clientName)
        => clientName is not (null or "" or NodeSession.ClientName)
            && !clientName.StartsWith("sentinel-", StringComparison.Ordinal);

    private static async Task<List<string>> FindMissingPermissionsAsync(
        NodeSession node,
        CancellationToken cancellationToken)
    {
        var log = await node.TryAsync(cancellationToken, "ACL", "LOG") as object?[] ?? [];
        var permissions = new HashSet<string>();
        foreach (var entry in log.Select(FieldsOf))
        {
            var prefix = entry["reason"] switch
            {
                "command" => "+",
                "key" => "~",
                "channel" => "&",
                _ => null,
            };
            var isOwn = FieldOf(entry["client-info"], "name") == NodeSession.ClientName;
            if (prefix is not null && !isOwn && !IsOptional(entry["object"]))
            {
                permissions.Add($"{entry["username"]} lacks {prefix}{entry["object"]}");
            }
        }

        return [.. permissions];
    }

    // In a cluster, StackExchange.Redis also tries to write a key of random bytes to find out whether a node is a replica.
    private static bool IsOptional(string name)
        => s_optional.Contains(name.Split('|')[0], StringComparer.OrdinalIgnoreCase)
            || name.Any(c => !char.IsAscii(c) || char.IsControl(c));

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
            var isExempt = File.ReadLines($"/proc/{processId}/status").Contains("THP_enabled:\t0");
            var hugePages = File.ReadAllText("/sys/kernel/mm/transparent_hugepage/enabled");
            var overcommit = File.ReadAllText("/proc/sys/vm/overcommit_memory");
            return new Machine(
                HasHugePages: !isExempt && hugePages.Contains("[always]", StringComparison.Ordinal),
                int.Parse(overcommit, CultureInfo.InvariantCulture),
                LocalServer.FreeDiskOf(processId));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Converts a list of alternating names and values. A rejected command has no fields.</summary>
    private static NodeFields FieldsOf(object? reply)
    {
        var pairs = (reply as object?[] ?? []).Chunk(2);
        return new NodeFields(pairs.Select(pair => KeyValuePair.Create($"{pair[0]}", $"{pair[^1]}")));
    }
}
