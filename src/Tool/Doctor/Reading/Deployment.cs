using AspireRedis.Coordination.Connection;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>The state of a deployment.</summary>
/// <param name="Service">The service name in Sentinel; null without Sentinels.</param>
/// <param name="Servers">The servers that responded.</param>
/// <param name="Sentinels">The Sentinels that responded.</param>
/// <param name="Cluster">The nodes of the Redis Cluster; null for other deployments.</param>
/// <param name="Silent">Nodes that other nodes list but that did not respond, each with the reason.</param>
/// <param name="Streams">The streams on the primaries.</param>
/// <param name="NotExamined">The parts of the deployment that could not be examined, with the reasons.</param>
internal sealed record Deployment(string? Service, IReadOnlyList<Server> Servers, IReadOnlyList<Sentinel> Sentinels, ClusterView? Cluster,
    IReadOnlyList<(string Node, string Reason)> Silent, IReadOnlyList<StreamState> Streams, IReadOnlyList<string> NotExamined)
{
    public IEnumerable<Server> Primaries => Servers.Where(s => s.IsPrimary);

    public IEnumerable<Server> Replicas => Servers.Where(s => !s.IsPrimary);

    public bool IsManaged => Servers.All(s => s.IsManaged);

    /// <summary>Returns a one-line summary.</summary>
    public string Describe()
    {
        var products = string.Join(" and ", Servers.Select(s => s.Product).Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal));
        var servers = $"{Count(Primaries.Count(), "primary", "primaries")}, {Count(Replicas.Count(), "replica", "replicas")}";
        return IsManaged ? $"A managed {(Cluster is null ? "server" : "cluster")}: {products}"
            : Cluster is not null ? $"A Redis Cluster: {servers}, {products}"
            : Service is null ? $"{servers} without Sentinels, {products}"
            : $"{Service}: {servers}, {Count(Sentinels.Count, "Sentinel", "Sentinels")}, {products}";
    }

    private static string Count(int count, string one, string several) => $"{count} {(count == 1 ? one : several)}";
}
