using System.Globalization;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.Soak;

/// <summary>Contains statistics about the servers in a Sentinel deployment.</summary>
/// <param name="Connections">The total number of client connections to all servers.</param>
/// <param name="Kept">The primary's memory usage without buffers, in bytes.</param>
/// <param name="Consumers">The number of consumers in all groups of the shop's streams.</param>
/// <param name="Backlog">The number of entries that a group has not yet read or acknowledged.</param>
internal readonly record struct ServerFigures(double Connections, double Kept, double Consumers, double Backlog)
{
    // The size of these buffers varies with the load and the number of replicas, and is limited separately.
    private static readonly string[] s_buffers =
        ["mem_clients_normal", "mem_total_replication_buffers", "mem_aof_buffer"];

    /// <returns>The statistics. Null if a server does not respond or there is no primary, because the totals would then be wrong.</returns>
    public static async Task<ServerFigures?> ReadAsync(RedisTopology topology, CancellationToken cancellationToken)
    {
        try
        {
            var infos = await Task.WhenAll(topology.Servers.Select(async server =>
            {
                await using var connection = server.Address.Link(topology.Options.Login, topology.Options.Tls);
                var info = ((string)(await connection.ExecuteAsync(cancellationToken, "INFO"))!)
                    .Split("\r\n").Select(l => l.Split(':', 2)).Where(l => l.Length == 2).ToDictionary(l => l[0], l => l[1]);
                var isPrimary = info["role"] == "master";
                return (Info: info, IsPrimary: isPrimary, Groups: isPrimary ? await GroupsAsync(connection, cancellationToken) : []);
            }));
            if (infos.Count(i => i.IsPrimary) != 1)
            {
                return null;
            }
            var primary = infos.Single(i => i.IsPrimary);
            double Number(string name) => double.Parse(primary.Info[name], CultureInfo.InvariantCulture);
            return new ServerFigures(
                // Excludes the connection that reads these statistics.
                infos.Sum(i => int.Parse(i.Info["connected_clients"], CultureInfo.InvariantCulture) - 1),
                Number("used_memory") - s_buffers.Sum(Number),
                primary.Groups.Sum(g => g.Consumers),
                primary.Groups.Sum(g => g.Backlog));
        }
        catch (Exception e) when (e.IsRedisError())
        {
            return null;
        }
    }

    private static async Task<IReadOnlyList<(long Consumers, long Backlog)>> GroupsAsync(NodeLink connection,
        CancellationToken cancellationToken)
    {
        var all = new List<(long Consumers, long Backlog)>();
        foreach (var stream in new ShopStreams(new ShopPartitions(1)).All)
        {
            foreach (var group in ((object?[])(await connection.ExecuteAsync(cancellationToken, "XINFO", "GROUPS", stream))!).Cast<object?[]>())
            {
                var fields = group.Chunk(2).ToDictionary(p => (string)p[0]!, p => p[1]);
                // Does not use the server's own count, which can be wrong after a failover (see describe-group.lua).
                var waiting = (object?[])(await connection.ExecuteAsync(
                    cancellationToken, "XRANGE", stream, $"({fields["last-delivered-id"]}", "+", "COUNT", "1000"))!;
                all.Add(((long)fields["consumers"]!, (long)fields["pending"]! + waiting.Length));
            }
        }
        return all;
    }
}
