using AspireRedis.Coordination.Connection;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>The state of a deployment.</summary>
/// <param name="Service">The service name in Sentinel; null without Sentinels.</param>
/// <param name="Servers">The servers that responded.</param>
/// <param name="Sentinels">The Sentinels that responded.</param>
/// <param name="Cluster">The nodes of the Redis Cluster; null for other deployments.</param>
/// <param name="Unreachable">Nodes that other nodes list but that did not respond, each with the reason.</param>
/// <param name="NotExamined">The parts of the deployment that could not be examined, with the reasons.</param>
internal sealed record Deployment(
    string? Service,
    IReadOnlyList<Server> Servers,
    IReadOnlyList<Sentinel> Sentinels,
    ClusterView? Cluster,
    IReadOnlyList<(string Node, string Reason)> Unreachable,
    IReadOnlyList<string> NotExamined)
{
    public IEnumerable<Server> Primaries => Servers.Where(s => s.IsPrimary);

    public IEnumerable<Server> Replicas => Servers.Where(s => !s.IsPrimary);

    public bool IsManaged => Servers.All(s => s.IsManaged);

    /// <summary>Gets the products and versions that the servers run.</summary>
    public IEnumerable<string> Products => Servers.Select(s => s.Product).Distinct().Order(StringComparer.Ordinal);

    /// <summary>Returns a one-line summary.</summary>
    public string Describe()
    {
        var products = string.Join(" and ", Products);
        var servers = $"{Count(Primaries.Count(), "primary", "primaries")}, "
            + $"{Count(Replicas.Count(), "replica", "replicas")}";
        if (IsManaged)
        {
            return Cluster is null ? $"A managed server: {products}" : $"A managed cluster: {products}";
        }

        if (Cluster is not null)
        {
            return $"A Redis Cluster: {servers}, {products}";
        }

        if (Service is null)
        {
            return $"{servers} without Sentinels, {products}";
        }

        return $"{Service}: {servers}, {Count(Sentinels.Count, "Sentinel", "Sentinels")}, {products}";
    }

    private static string Count(int count, string one, string several) => $"{count} {(count == 1 ? one : several)}";
}
