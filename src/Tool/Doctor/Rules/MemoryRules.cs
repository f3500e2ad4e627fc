using AspireRedis.Coordination;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about memory.</summary>
internal static class MemoryRules
{
    private const double MaxShareOfMachine = 0.8;
    private const string SetLimit =
        "CONFIG SET maxmemory BYTES, at most 60 % of the machine's memory, because snapshots and replication need more";

    public static IReadOnlyList<Rule> All { get; } =
    [
        new(
            "eviction",
            Severity.Error,
            "When memory is full, Redis deletes leases, events and orders instead of rejecting writes.",
            "CONFIG SET maxmemory-policy noeviction; "
            + "with a managed service, change its eviction policy (docs/guides/managed-redis.md)",
            Rule.Shared(ServerRule.Eviction)),
        new(
            "low-memory",
            Severity.Warning,
            "When memory is full, Redis rejects writes.",
            "delete old events (docs/guides/streams.md#delete-old-events), or raise maxmemory",
            Rule.Shared(ServerRule.Memory)),
        new(
            "no-maxmemory",
            Severity.Warning,
            "When the machine runs out of memory, the operating system kills the server. "
            + "With a limit, Redis only rejects writes.",
            SetLimit,
            Rule.Servers(s => s.Number("maxmemory") == 0, _ => "maxmemory is not set")),
        new(
            "maxmemory-too-high",
            Severity.Warning,
            "The machine runs out of memory before Redis reaches its limit, and the operating system kills the server.",
            SetLimit,
            Rule.Servers(
                s => s.Number("maxmemory") > MaxShareOfMachine * s.Measure("total_system_memory"),
                s => $"maxmemory is {Size.Of(s.Number("maxmemory"))} of {Size.Of(s.Measure("total_system_memory"))}")),
        new(
            "overcommit",
            Severity.Error,
            "The server cannot fork to save its data or to synchronize a replica. "
            + "After a failed save it rejects writes.",
            "sysctl vm.overcommit_memory=1, and add the setting to /etc/sysctl.conf",
            Rule.Servers(
                s => s.Machine is { Overcommit: not 1 }
                    && s.Measure("used_memory") > s.Measure("total_system_memory") / 2,
                s => $"vm.overcommit_memory is {s.Machine!.Overcommit}, and Redis uses more than half of the memory")),
        new(
            "huge-pages",
            Severity.Warning,
            "While Redis saves its data, each write copies 2 MB instead of 4 kB. Latency and memory usage grow.",
            "echo madvise > /sys/kernel/mm/transparent_hugepage/enabled, and restart the server; "
            + "or set disable-thp to yes",
            Rule.Servers(s => s.Machine is { HasHugePages: true }, _ => "it uses transparent huge pages")),
    ];
}
