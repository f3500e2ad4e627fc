using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Finds a Redis whose write permits this instance would ignore.</summary>
internal sealed class RegionRule(RedisDeployment deployment)
{
    // Unlike the permit itself, this key does not expire while a region may not write.
    private const string LastPermitKey = "redis:region:last";

    public IEnumerable<Comparison> List()
        => deployment.Guard is null && !deployment.IsCluster ? [new Comparison("the region", FindIgnoredPermitAsync)] : [];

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
}
