using System.Globalization;
using static AspireRedis.Coordination.ServerRule;

namespace AspireRedis.Coordination;

/// <summary>Rules about a server's memory, connections and disk.</summary>
internal static class ResourceRules
{
    private const double MaxMemoryShare = 0.8;
    private const double MinClientShare = 0.5;

    private static readonly TimeSpan s_reminderPeriod = TimeSpan.FromMinutes(5);

    public static IReadOnlyList<ServerRule> All { get; } =
    [
        new(
            "disk-space",
            "When its disk is full, Redis exits or rejects all writes. Free some space, or enlarge the disk.",
            FindLowDiskSpace),
        new(
            "disk-failure",
            "Recent writes are not on disk. Free some space, or restore access to the server's directory.",
            Servers(s => s.FailedWrites.Count > 0, s => $"cannot write to its disk ({string.Join(", ", s.FailedWrites)})")),
        new(
            "evicted-keys",
            "Locks and data may be lost. Free some memory, and set maxmemory-policy to noeviction.",
            Servers(s => s.At - s.LastEviction < s_reminderPeriod, _ => "deletes keys because its memory is full")),
        new(
            "low-memory",
            "When its memory is full, Redis rejects writes. Delete old events, or raise maxmemory.",
            Servers(
                s => s.MaxMemory > 0 && s.Memory > MaxMemoryShare * s.MaxMemory,
                s => $"uses {Megabytes(s.Memory)} of {Megabytes(s.MaxMemory)} of memory")),
        new(
            "connections",
            "Services cannot connect. Find the clients with CLIENT LIST, or raise maxclients.",
            Servers(s => s.At - s.LastRejection < s_reminderPeriod && !IsFarBelowMaxClients(s), _ => "rejects connections")),
    ];

    // Redis also counts the connections that its protected mode refuses, such as those that a client has closed during a freeze.
    private static bool IsFarBelowMaxClients(ServerReading server)
    {
        var clients = server.Info.FindNumber("connected_clients") + (server.Info.FindNumber("cluster_connections") ?? 0);
        return clients < MinClientShare * server.Info.FindNumber("maxclients");
    }

    private static IEnumerable<ServerProblem> FindLowDiskSpace(DeploymentFacts facts)
    {
        foreach (var server in facts.Servers)
        {
            // Redis rewrites the append-only file beside the old one.
            var needed = Math.Max(facts.Limits.MinFreeDisk, 2 * server.Memory);
            if (server.FreeDisk is { } free && free < needed)
            {
                yield return new(server.Node, $"has {Megabytes(free)} left on its disk");
            }
        }
    }

    private static string Megabytes(long bytes)
        => string.Create(CultureInfo.InvariantCulture, $"{bytes / (1024.0 * 1024):0.0} MB");
}
