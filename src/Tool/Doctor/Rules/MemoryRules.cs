namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about memory.</summary>
internal static class MemoryRules
{
    private const double MostOfTheMachine = 0.8;

    public static IReadOnlyList<Rule> All { get; } =
    [
        new("eviction", Severity.Error,
            "When memory is full, Redis deletes leases, events and orders instead of rejecting writes.",
            "CONFIG SET maxmemory-policy noeviction; with a managed service, change its eviction policy (docs/managed-redis.md)",
            d => d.Servers.Where(s => s.Info.Find("maxmemory_policy") is not (null or "noeviction"))
                .Select(s => new Fault(s.Address, $"maxmemory-policy is {s.Info["maxmemory_policy"]}"))),
        new("no-maxmemory", Severity.Warning,
            "When the machine runs out of memory, the operating system kills the server. With a limit, Redis only rejects writes.",
            "CONFIG SET maxmemory BYTES, at most 60 % of the machine's memory, because snapshots and replication need more",
            d => d.Servers.Where(s => s.Number("maxmemory") == 0).Select(s => new Fault(s.Address, "maxmemory is not set"))),
        new("maxmemory-too-high", Severity.Warning,
            "The machine runs out of memory before Redis reaches its limit, and the operating system kills the server.",
            "CONFIG SET maxmemory BYTES, at most 60 % of the machine's memory, because snapshots and replication need more",
            d => d.Servers.Where(s => s.Number("maxmemory") > MostOfTheMachine * s.Measure("total_system_memory"))
                .Select(s => new Fault(s.Address,
                    $"maxmemory is {Size.Of(s.Number("maxmemory")!.Value)} of {Size.Of(s.Measure("total_system_memory")!.Value)}"))),
        new("overcommit", Severity.Error,
            "The server cannot fork to save its data or to synchronize a replica. After a failed save it rejects writes.",
            "sysctl vm.overcommit_memory=1, and add the setting to /etc/sysctl.conf",
            d => d.Servers.Where(s => s.Machine is { Overcommit: not 1 } && s.Measure("used_memory") > s.Measure("total_system_memory") / 2)
                .Select(s => new Fault(s.Address, $"vm.overcommit_memory is {s.Machine!.Overcommit}, and Redis uses more than half of the memory"))),
        new("huge-pages", Severity.Warning,
            "While Redis saves its data, each write copies 2 MB instead of 4 kB. Latency and memory usage grow.",
            "echo madvise > /sys/kernel/mm/transparent_hugepage/enabled, and restart the server; or set disable-thp to yes",
            d => d.Servers.Where(s => s.Machine is { HasHugePages: true })
                .Select(s => new Fault(s.Address, "it uses transparent huge pages"))),
    ];
}
