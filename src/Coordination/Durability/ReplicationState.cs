using AspireRedis.Coordination.Connection;

namespace AspireRedis.Coordination;

/// <summary>The state of a primary's replicas.</summary>
/// <param name="Replicas">The number of replicas that are connected and in sync.</param>
/// <param name="LagBytes">The number of bytes that the slowest replica has not acknowledged yet.</param>
/// <param name="Lag">The longest time since a replica's last acknowledgement. Replicas send one every second.</param>
internal sealed record ReplicationState(int Replicas, long LagBytes, TimeSpan Lag)
{
    /// <summary>Reads the state from a primary's reply to <c>INFO</c>.</summary>
    public static ReplicationState Of(NodeFields info)
    {
        var replicas = info.Replicas.Where(r => r["state"] == "online").ToList();
        return replicas.Count == 0 ? new(0, 0, TimeSpan.Zero)
            : new(replicas.Count, replicas.Max(r => info.Number("master_repl_offset") - r.Number("offset")), replicas.Max(r => r.Seconds("lag")));
    }
}
