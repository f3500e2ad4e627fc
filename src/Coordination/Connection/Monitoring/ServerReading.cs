using System.Collections.Concurrent;
using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The latest reading of each primary, by shard index. <see cref="ServerMonitor"/> updates them, and health checks use them.
/// </summary>
internal sealed class ServerReadings : ConcurrentDictionary<int, ServerReading>;

/// <summary>The state of a server at one point in time, as reported by <c>INFO</c>. Immutable.</summary>
internal sealed record ServerReading
{
    /// <summary>The files that a server writes, by the <c>INFO</c> field that reports whether the last write succeeded.</summary>
    public static IReadOnlyDictionary<string, string> Writes { get; } = new Dictionary<string, string>
    {
        ["aof_last_write_status"] = "aof",
        ["aof_last_bgrewrite_status"] = "aof_rewrite",
        ["rdb_last_bgsave_status"] = "rdb",
    };

    /// <summary>The names of the settings that the rules need. Other settings can contain passwords.</summary>
    public static IReadOnlyList<string> SettingNames { get; } =
    [
        "appendfsync",
        "cluster-node-timeout",
        "cluster-replica-validity-factor",
        "cluster-require-full-coverage",
        "min-replicas-to-write",
        "no-appendfsync-on-rewrite",
        "replica-priority",
    ];

    /// <summary>Parses a reply to <c>INFO</c>.</summary>
    /// <param name="node">The address of the server; null if it is unknown.</param>
    /// <param name="info">The default sections of <c>INFO</c>.</param>
    /// <param name="before">The previous reading of the same shard; null for the first one.</param>
    /// <param name="at">The time of this reading.</param>
    public ServerReading(EndPoint? node, NodeFields info, ServerReading? before, DateTimeOffset at)
    {
        At = at;
        Info = info;
        Node = node is null ? "" : EndPointCollection.ToString(node);
        RunId = info.Find("run_id");
        Memory = Number("used_memory");
        MaxMemory = Number("maxmemory") > 0 ? Number("maxmemory") : Number("total_system_memory");
        if (info.Find("maxmemory_policy") is { } policy and not "noeviction" && info.Find("maxmemory") != "0")
        {
            EvictionPolicy = policy;
        }

        // While a server loads its data, it reports no append-only file even if it has one.
        var isLoading = info.Find("loading") == "1" || info.Find("async_loading") == "1";
        LacksAppendOnlyFile = info.Find("aof_enabled") == "0" && !isLoading;
        FailedWrites = [.. Writes.Where(w => info.Find(w.Key) == "err").Select(w => w.Value)];
        if (LocalServer.IsLoopback(node) && info.Find("process_id") is { } process)
        {
            FreeDisk = LocalServer.FreeDiskOf(process);
        }

        Replication = ReplicationInfo.Parse(info);
        Priority = info.FindNumber("slave_priority");
        MostReplicas = Math.Max(before?.MostReplicas ?? 0, Replication.InSync.Count);

        // A restarted server counts from 0 again.
        Evicted = Number("evicted_keys");
        Rejected = Number("rejected_connections");
        if (before is not null && before.RunId == RunId)
        {
            MayReadSettings = before.MayReadSettings;
            NewlyEvicted = Evicted - before.Evicted;
            NewlyRejected = Rejected - before.Rejected;
        }

        LastEviction = NewlyEvicted > 0 ? at : before?.LastEviction;
        LastRejection = NewlyRejected > 0 ? at : before?.LastRejection;

        // Managed services leave out many fields.
        long Number(string name) => info.FindNumber(name) ?? 0;
    }

    public DateTimeOffset At { get; }

    /// <summary>The address of the primary.</summary>
    public string Node { get; }

    /// <summary>The memory that the primary uses, in bytes.</summary>
    public long Memory { get; }

    /// <summary>The memory limit of the primary, or else the memory of its machine, in bytes; 0 if it is not known.</summary>
    public long MaxMemory { get; }

    /// <summary>The policy by which the primary deletes keys when its memory is full; null if it is not known to delete any.</summary>
    public string? EvictionPolicy { get; }

    /// <summary>Whether the primary reports that it has no append-only file.</summary>
    public bool LacksAppendOnlyFile { get; }

    /// <summary>The <see cref="ServerNeeds.Commands"/> that the server is known to lack.</summary>
    public IReadOnlyList<string> MissingCommands { get; init; } = [];

    /// <summary>The reason why the primary does not support the configured level of durability; null if it does.</summary>
    public string? DurabilityProblem { get; init; }

    /// <summary>Whether the primary offers <c>WAIT</c>, as far as that is known.</summary>
    public bool HasWait { get; init; } = true;

    /// <summary>The files that the primary failed to write at the last attempt: <c>aof</c>, <c>aof_rewrite</c> or <c>rdb</c>.</summary>
    public IReadOnlyList<string> FailedWrites { get; }

    /// <summary>The free space on the disk that stores the data, in bytes; null if it is not known.</summary>
    public long? FreeDisk { get; init; }

    public ReplicationInfo Replication { get; }

    /// <summary>The setting <c>replica-priority</c> of a replica; null for a primary.</summary>
    public long? Priority { get; }

    /// <summary>The fields of <c>INFO</c>.</summary>
    public NodeFields Info { get; }

    /// <summary>The product and its version, such as <c>Redis 8.0.2</c> or <c>Valkey 9.1.0</c>.</summary>
    public string Product => Info.Find("valkey_version") is { } valkey ? $"Valkey {valkey}" : $"Redis {Info.Find("redis_version")}";

    /// <summary>The result of <c>CONFIG GET</c>; empty if the settings are not known.</summary>
    public NodeFields Settings { get; init; } = new([]);

    /// <summary>Whether this server process lets this instance run <c>CONFIG GET</c>; null if that is not known yet.</summary>
    public bool? MayReadSettings { get; init; }

    /// <summary>The setting <c>appendfsync</c>; null if it is not known, or if there is no append-only file.</summary>
    public string? AppendFsync => Info.Find("aof_enabled") == "1" ? Settings.Find("appendfsync") : null;

    /// <summary>Whether the server is known to skip fsync while it rewrites its append-only file or saves a snapshot.</summary>
    public bool SkipsFsyncInRewrite => AppendFsync is not null && Settings.Find("no-appendfsync-on-rewrite") == "yes";

    /// <summary>The number of replicas, including those that a vendor does not list; null if it is not known.</summary>
    public long? ConnectedReplicas => Info.FindNumber("connected_slaves");

    /// <summary>The highest number of in-sync replicas that this instance has seen.</summary>
    public int MostReplicas { get; }

    /// <summary>The number of keys that were evicted since the previous reading because the memory was full.</summary>
    public long NewlyEvicted { get; }

    /// <summary>The number of connections that were rejected since the previous reading because there were too many.</summary>
    public long NewlyRejected { get; }

    /// <summary>The time at which this instance last noticed evicted keys; null if it never has.</summary>
    public DateTimeOffset? LastEviction { get; }

    /// <summary>The time at which this instance last noticed rejected connections; null if it never has.</summary>
    public DateTimeOffset? LastRejection { get; }

    /// <summary>The ID of the server process; null if the server does not report it.</summary>
    public string? RunId { get; }

    private long Evicted { get; }

    private long Rejected { get; }
}
