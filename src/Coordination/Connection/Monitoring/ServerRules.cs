using System.Globalization;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Coordination;

/// <summary>
/// Finds the problems of a server. The health check <c>redis-server</c>, the AppHost's dashboard and the doctor all use these rules.
/// </summary>
internal static class ServerRules
{
    /// <summary>Returns true if the library cannot work with this Redis version. An unknown version is accepted.</summary>
    public static bool IsTooOld(string? version) => Version.TryParse(version, out var parsed) && parsed.Major < 7;

    public static IEnumerable<ServerProblem> Check(ServerReading server, ServerHealthOptions limits)
        => CheckDisk(server, limits)
            .Concat(CheckMemory(server, limits))
            .Concat(CheckReplication(server, limits));

    /// <summary>Returns the problem of a replica's priority, which only Sentinel uses; null if there is none.</summary>
    public static string? CheckPriority(long? priority)
    {
        if (priority is null or 0 or ReportedReplica.DefaultPriority)
        {
            return null;
        }

        return $"has replica-priority {priority}, so Sentinel can promote a server that lacks durable writes: "
            + "use 100, or 0 for a replica that must not be promoted";
    }

    public static string Megabytes(long bytes)
        => string.Create(CultureInfo.InvariantCulture, $"{bytes / (1024.0 * 1024):0.0} MB");

    private static IEnumerable<ServerProblem> CheckMemory(ServerReading server, ServerHealthOptions limits)
    {
        if (server.EvictionPolicy is { } policy)
        {
            yield return new(
                ServerRule.Eviction,
                $"can delete locks when its memory is full: change its maxmemory-policy from {policy} to noeviction");
        }

        if (server.MaxMemory > 0 && server.Memory > limits.MaxMemory * server.MaxMemory)
        {
            yield return new(
                ServerRule.Memory,
                $"uses {Megabytes(server.Memory)} of {Megabytes(server.MaxMemory)} of memory");
        }

        if (server.At - server.LastEviction < limits.RemindFor)
        {
            yield return new(ServerRule.Eviction, "deletes keys because its memory is full");
        }

        if (server.At - server.LastRejection < limits.RemindFor)
        {
            yield return new(ServerRule.Connections, "rejects connections");
        }
    }

    private static IEnumerable<ServerProblem> CheckDisk(ServerReading server, ServerHealthOptions limits)
    {
        if (server.LacksAppendOnlyFile && limits.RequireAppendOnlyFile)
        {
            yield return new(
                ServerRule.AppendOnlyFile,
                "has no append-only file, so a crash can lose committed data: set appendonly to yes");
        }

        // With everysec, Redis can send a write to the replicas before it is in the file.
        var isReplicated = server.MostReplicas > 0 || !server.Replication.IsPrimary;
        if (isReplicated && !server.LacksAppendOnlyFile && server.AppendFsync == "everysec")
        {
            yield return new(
                ServerRule.Fsync,
                "can erase durable writes from its replicas if it restarts as the primary: "
                + "change appendfsync from everysec to always");
        }

        if (server.AppendFsync == "no" && !(isReplicated && server.SupportsNoFsync))
        {
            yield return new(ServerRule.NoFsync, "can lose 30 s of writes in a reboot: change appendfsync from no to always");
        }

        if (server.FailedWrites.Count > 0)
        {
            yield return new(
                ServerRule.DiskWrites,
                $"cannot write to its disk ({string.Join(", ", server.FailedWrites)})");
        }

        // Redis rewrites the append-only file beside the old one.
        if (server.FreeDisk is { } free && free < Math.Max(limits.MinFreeDisk, 2 * server.Memory))
        {
            yield return new(ServerRule.DiskSpace, $"has {Megabytes(free)} left on its disk");
        }
    }

    private static IEnumerable<ServerProblem> CheckReplication(ServerReading server, ServerHealthOptions limits)
    {
        var replication = server.Replication;
        if (!replication.IsLinked)
        {
            yield return new(ServerRule.Replication, $"is not in sync with its primary {replication.Primary}");
        }

        var expected = limits.MinReplicas ?? server.MostReplicas;
        if (replication.InSync.Count < expected)
        {
            yield return new(ServerRule.Replication, $"has {replication.InSync.Count} of {expected} replicas");
        }

        if (replication.Lag > limits.MaxReplicaLag)
        {
            yield return new(
                ServerRule.Replication,
                $"has a replica that has not acknowledged any data for {replication.Lag.TotalSeconds:0} s "
                + $"and is {replication.LagBytes} bytes behind");
        }
    }
}

/// <summary>A problem of a server.</summary>
/// <param name="Rule">The rule that found the problem.</param>
/// <param name="Description">The rest of a sentence that starts with the server's name.</param>
internal sealed record ServerProblem(ServerRule Rule, string Description);

/// <summary>The subjects of <see cref="ServerRules"/>.</summary>
internal enum ServerRule
{
    Eviction,
    Memory,
    Connections,
    AppendOnlyFile,
    Fsync,
    NoFsync,
    DiskWrites,
    DiskSpace,
    Replication,
}
