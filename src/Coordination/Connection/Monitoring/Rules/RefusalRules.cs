using static AspireRedis.Coordination.ServerRule;

namespace AspireRedis.Coordination;

/// <summary>The rules by which the release check refuses a server.</summary>
internal static class RefusalRules
{
    private const string FileWaiver = "If the data is protected in another way, or may be lost, "
        + "set Redis:Health:RequireAppendOnlyFile to false.";

    public static IReadOnlyList<ServerRule> All { get; } =
    [
        new(
            "version",
            "The library needs Redis 7.0 or newer, or Valkey. Upgrade the replicas first.",
            Servers(IsTooOld, s => $"runs {s.Product}"),
            RuleLevel.RefusesStart),
        new(
            "missing-command",
            "The library needs streams and scripts, and SCAN for migrations and projections. "
            + "Enable these commands, or use another server. A database that does not exist refuses them too.",
            Servers(s => s.MissingCommands.Count > 0, s => $"does not offer {string.Join(", ", s.MissingCommands)}"),
            RuleLevel.RefusesStart),
        new(
            "durability-level",
            "Each write at that level would fail. Change the server, or Redis:Durability.",
            FindUnsupportedLevel,
            RuleLevel.RefusesStart),
        new(
            "no-append-only-file",
            "A restart loses committed data, and the replicas then delete it too. "
            + $"Run CONFIG SET appendonly yes, and then add it to the configuration. {FileWaiver}",
            When(RequiresFile, Servers(s => s.LacksAppendOnlyFile, _ => "has no append-only file")),
            RuleLevel.RefusesRelease),
        new(
            "no-fsync",
            "A restart can lose the latest commits, and the replicas then delete them too. "
            + $"Set appendfsync to always, and no-appendfsync-on-rewrite to no. {FileWaiver}",
            When(RequiresFile, Servers(s => FindFsyncGap(s) is not null, s => $"has {FindFsyncGap(s)}")),
            RuleLevel.RefusesRelease),
        new(
            "eviction",
            "When its memory is full, Redis deletes locks and data. Set maxmemory-policy to noeviction, or use another server than "
            + "your cache. If your vendor cannot turn eviction off, set Redis:AllowEviction to true.",
            When(ForbidsEviction, Servers(s => s.EvictionPolicy is not null, s => $"has maxmemory-policy {s.EvictionPolicy}")),
            RuleLevel.RefusesRelease),
    ];

    private static bool RequiresFile(DeploymentFacts facts) => facts.Limits.RequireAppendOnlyFile;

    private static bool ForbidsEviction(DeploymentFacts facts) => !facts.Needs.AllowEviction;

    /// <summary>Returns the setting with which a server replies before its disk has a write; null if none is known.</summary>
    private static string? FindFsyncGap(ServerReading server)
    {
        if (server.AppendFsync is not (null or "always"))
        {
            return $"appendfsync {server.AppendFsync}";
        }

        return server.SkipsFsyncInRewrite ? "no-appendfsync-on-rewrite yes" : null;
    }

    private static bool IsTooOld(ServerReading server)
        => Version.TryParse(server.Info.Find("redis_version"), out var version) && version.Major < 7;

    private static IEnumerable<ServerProblem> FindUnsupportedLevel(DeploymentFacts facts)
    {
        foreach (var server in facts.Servers)
        {
            if (server.DurabilityProblem is { } reason)
            {
                yield return new(server.Node, $"does not support the level {facts.Needs.Durability}: {reason.TrimEnd('.')}");
            }
        }
    }
}
