using AspireRedis.Coordination;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about data on disk.</summary>
internal static class PersistenceRules
{
    public static IReadOnlyList<Rule> All { get; } =
    [
        new(
            "no-append-only-file",
            Severity.Error,
            "A crash or a restart loses orders that the shop confirmed with 201.",
            "CONFIG SET appendonly yes",
            Rule.Shared(ServerRule.AppendOnlyFile)),
        new(
            "no-fsync",
            Severity.Warning,
            "When the machine fails, up to 30 s of writes are lost.",
            "CONFIG SET appendfsync always",
            Rule.Shared(ServerRule.NoFsync)),
        new(
            "quick-restart",
            Severity.Error,
            "A primary that restarts before a failover can lack acknowledged writes. Its replicas then copy its data.",
            "CONFIG SET appendfsync always",
            Rule.Shared(ServerRule.Fsync)),
        new(
            "disk-space",
            Severity.Error,
            "Redis rewrites the append-only file beside the old one. When the disk is full, Redis exits or rejects all writes.",
            "free disk space, or move the server's directory to a larger disk",
            Rule.Shared(ServerRule.DiskSpace)),
        new(
            "disk-failure",
            Severity.Error,
            "Recent writes are not on disk. A primary in this state rejects all writes.",
            "free disk space, or restore access to the server's directory. "
            + "Redis retries automatically; BGSAVE and BGREWRITEAOF retry immediately",
            Rule.Shared(ServerRule.DiskWrites)),
    ];
}
