using AspireRedis.Coordination;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>The state of a deployment.</summary>
/// <param name="Service">The service name in Sentinel; null without Sentinels.</param>
/// <param name="Facts">The facts for the rules.</param>
/// <param name="IsManaged">Whether a vendor operates the servers. Their settings and replicas are then out of reach.</param>
/// <param name="NotExamined">The parts of the deployment that could not be examined, with the reasons.</param>
internal sealed record Deployment(string? Service, DeploymentFacts Facts, bool IsManaged, IReadOnlyList<string> NotExamined)
{
    /// <summary>Returns a one-line summary.</summary>
    public string Describe()
    {
        var products = string.Join(" and ", Facts.Servers.Select(s => s.Product).Distinct().Order(StringComparer.Ordinal));
        var primaries = Facts.Servers.Count(s => s.Replication.IsPrimary);
        var replicas = Facts.Servers.Count - primaries;
        var servers = $"{Count(primaries, "primary", "primaries")}, {Count(replicas, "replica", "replicas")}";
        if (IsManaged)
        {
            return Facts.Cluster is null ? $"A managed server: {products}" : $"A managed cluster: {products}";
        }

        if (Facts.Cluster is not null)
        {
            return $"A Redis Cluster: {servers}, {products}";
        }

        if (Service is null)
        {
            return $"{servers} without Sentinels, {products}";
        }

        return $"{Service}: {servers}, {Count(Facts.Sentinels.Count, "Sentinel", "Sentinels")}, {products}";
    }

    private static string Count(int count, string one, string several) => $"{count} {(count == 1 ? one : several)}";
}
