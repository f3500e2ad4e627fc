using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Finds the servers that would lose commits, and a Redis whose write permits this instance would ignore.</summary>
/// <param name="deployment">The deployment.</param>
/// <param name="requiresFile">true if a server without replicas needs an append-only file.</param>
internal sealed class ServerRules(RedisDeployment deployment, bool requiresFile)
{
    // Unlike the permit itself, this key does not expire while a region may not write.
    private const string LastPermitKey = "redis:region:last";

    public IEnumerable<Comparison> ListRegion()
        => deployment.Guard is null && !deployment.IsCluster ? [new Comparison("the region", FindIgnoredPermitAsync)] : [];

    public IEnumerable<Comparison> ListPrimaries()
        => deployment.Primaries.Select(primary => new Comparison($"the server {primary.Address}", token => FindRisksAsync(primary, token)));

    // A replica counts even while it is down, so that its outage stops no release.
    private static bool HasNamedReplicas(RedisPrimary primary)
    {
        if (primary.Route?.Primary is { } node && primary.Source.EvidenceAbout(node).Replicas.Count > 0)
        {
            return true;
        }

        var listsServers = primary.Source is not (SentinelFollower or ClusterShard) && primary.Options.EndPoints.Count > 1;
        return listsServers || primary.Guard is not null;
    }

    private async Task<IEnumerable<string>> FindIgnoredPermitAsync(CancellationToken cancellationToken)
    {
        var permit = await deployment.RunAsync(
            LastPermitKey,
            database => database.StringGetAsync(LastPermitKey, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        const string Difference = "This Redis belongs to a region, but the service would keep writing after another region has taken over. "
            + "Call builder.AddRedisRegion(), and set Regions:Name. "
            + $"If you no longer run regions, delete the key {LastPermitKey}.";
        return permit.IsNull ? [] : [Difference];
    }

    private async Task<IEnumerable<string>> FindRisksAsync(RedisPrimary primary, CancellationToken cancellationToken)
    {
        var (node, info) = await primary.InfoAsync("default", cancellationToken).ConfigureAwait(false);
        var server = new ServerReading(node, NodeFields.OfInfo(info), before: null, DateTimeOffset.UtcNow);

        // Managed services hide some of these facts, which is no reason to refuse them.
        List<string> risks = [];
        if (server.EvictionPolicy?.StartsWith("allkeys-", StringComparison.Ordinal) == true && server.Info.FindNumber("maxmemory") > 0)
        {
            risks.Add(
                $"When its memory is full, {server.Node} deletes committed data ({server.EvictionPolicy}). "
                + "Set its maxmemory-policy to noeviction, or use another server than your cache.");
        }

        if (requiresFile && server.LacksAppendOnlyFile && server.ConnectedReplicas == 0 && !HasNamedReplicas(primary))
        {
            risks.Add(
                $"{server.Node} has neither an append-only file nor a replica, so a crash loses committed data. Set appendonly to yes. "
                + "If the data is protected in another way, or may be lost, set Redis:Health:RequireAppendOnlyFile to false.");
        }

        return risks;
    }
}
