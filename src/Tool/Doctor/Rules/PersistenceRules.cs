using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about data on disk.</summary>
internal static class PersistenceRules
{
    public static IReadOnlyList<Rule> All { get; } =
    [
        new("no-append-only-file", Severity.Error,
            "A crash or a restart loses orders that the shop confirmed with 201.",
            "CONFIG SET appendonly yes",
            d => d.Servers.Where(s => s.Settings.GetValueOrDefault("appendonly") == "no").Select(s => new Fault(s.Address,
                string.IsNullOrEmpty(s.Settings.GetValueOrDefault("save")) ? "it saves nothing to disk" : "it saves snapshots only"))),
        new("no-fsync", Severity.Warning,
            "When the machine fails, up to 30 s of writes are lost. With everysec it is 1 s.",
            "CONFIG SET appendfsync everysec",
            d => d.Servers.Where(s => s.Settings.GetValueOrDefault("appendfsync") == "no").Select(s => new Fault(s.Address, "appendfsync is no"))),
        new("disk-space", Severity.Error,
            "Redis rewrites the append-only file beside the old one. When the disk is full, Redis rejects all writes.",
            "free disk space, or move the server's directory to a larger disk",
            d => d.Servers.Where(s => s.Machine?.Disk is { } disk && disk.Free < 2 * s.Measure("used_memory"))
                .Select(s => new Fault(s.Address, $"only {Size.Of(s.Machine!.Disk!.Free)} of disk space is free"))),
        new("disk-failure", Severity.Error,
            "Recent writes are not on disk. A primary in this state rejects all writes.",
            "free disk space, or restore access to the server's directory. Redis retries automatically; BGSAVE and BGREWRITEAOF retry immediately",
            d => d.Servers.SelectMany(s => Failures(s).Select(what => new Fault(s.Address, what)))),
    ];

    private static IEnumerable<string> Failures(Server server)
    {
        if (server.Info.Find("aof_last_write_status") is "err")
        {
            yield return "the last write to the append-only file failed";
        }
        if (server.Info.Find("aof_last_bgrewrite_status") is "err")
        {
            yield return "the last rewrite of the append-only file failed";
        }
        if (server.Info.Find("rdb_last_bgsave_status") is "err")
        {
            yield return "the last snapshot failed";
        }
    }
}
