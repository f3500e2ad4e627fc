using AspireRedis.Coordination.Connection;

namespace AspireRedis.Topology;

/// <summary>The state of a node at one moment, from <see cref="INodeProbe.ReportAsync"/>. Immutable.</summary>
internal sealed record RedisNodeReport
{
    /// <summary>Gets a value indicating whether the node is a primary or a lock node.</summary>
    public bool IsPrimary { get; init; }

    /// <summary>Gets the primary that a replica follows or a Sentinel monitors; null for other nodes.</summary>
    public RedisAddress? Primary { get; init; }

    /// <summary>Gets a value indicating whether a replica is connected to its primary.</summary>
    public bool LinkUp { get; init; }

    /// <summary>Gets a replica's lag; null if the primary does not report the replica.</summary>
    public RedisReplicaLag? Lag { get; init; }

    /// <summary>Gets the number of replicas that are in sync with a primary, without the replica in a standby region.</summary>
    public int ReplicasInSync { get; init; }

    /// <summary>Gets a value indicating whether a Sentinel monitors no primary, which is normal in a standby region.</summary>
    public bool IsIdle { get; init; }

    /// <summary>Gets the flags that a Sentinel reports for the primary. A healthy primary has only the flag <c>master</c>.</summary>
    public string? PrimaryFlags { get; init; }

    /// <summary>Gets the number of Sentinels that must consider the primary down before a failover starts.</summary>
    public int Quorum { get; init; }

    /// <summary>Gets the number of other Sentinels that a Sentinel knows.</summary>
    public int OtherSentinels { get; init; }

    /// <summary>Gets the configuration epoch of a Sentinel or a cluster node. The epoch increases with each failover.</summary>
    public long ConfigEpoch { get; init; }

    /// <summary>
    /// Gets a value indicating whether a Sentinel can start a failover. For this, a Sentinel needs a quorum, and must not be in TILT mode.
    /// </summary>
    public bool CanFailOver { get; init; }

    /// <summary>Gets the slots that a cluster node claims; null outside a cluster.</summary>
    public IReadOnlyList<RedisSlotRange>? Slots { get; init; }

    internal IReadOnlyDictionary<RedisAddress, RedisReplicaLag> ReplicaLags { get; init; } =
        new Dictionary<RedisAddress, RedisReplicaLag>();

    /// <summary>Copies each lag from the primary's report to the replica's report. Only the primary measures the lag.</summary>
    internal static void TellLags(Dictionary<RedisNode, RedisNodeReport?> reports, INodeLayout layout)
    {
        foreach (var lag in reports.Values.OfType<RedisNodeReport>().SelectMany(r => r.ReplicaLags).ToList())
        {
            if (layout.NodeAt(lag.Key) is { } replica && reports[replica] is { IsPrimary: false } report)
            {
                reports[replica] = report with { Lag = lag.Value };
            }
        }
    }

    /// <summary>Parses a server's reply to <c>INFO replication</c>.</summary>
    /// <exception cref="IOException">The reply lacks a field or has an invalid value.</exception>
    internal static RedisNodeReport OfServer(string info)
    {
        var server = NodeFields.OfInfo(info);
        if (server["role"] != "master")
        {
            return new()
            {
                Primary = new(server["master_host"], (int)server.Number("master_port")),
                LinkUp = server["master_link_status"] == "up",
            };
        }
        var offset = server.Number("master_repl_offset");
        var lags = new Dictionary<RedisAddress, RedisReplicaLag>();
        foreach (var replica in server.Replicas.Where(r => r["state"] == "online"))
        {
            lags[AddressOf(replica)] = new(Math.Max(0, offset - replica.Number("offset")), replica.Seconds("lag"));
        }
        return new() { IsPrimary = true, ReplicaLags = lags, ReplicasInSync = lags.Count };
    }

    /// <summary>Parses a Sentinel's reply to <c>SENTINEL MASTER</c>.</summary>
    /// <exception cref="IOException">The reply has a different format.</exception>
    internal static RedisNodeReport OfSentinel(object? reply)
    {
        var master = NodeFields.OfReply(reply);
        return new()
        {
            Primary = AddressOf(master),
            PrimaryFlags = master["flags"],
            Quorum = (int)master.Number("quorum"),
            OtherSentinels = (int)master.Number("num-other-sentinels"),
            ConfigEpoch = master.Number("config-epoch"),
        };
    }

    internal static RedisAddress AddressOf(NodeFields instance) => new(instance["ip"], (int)instance.Number("port"));
}
