using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The key that keeps jobs and consumer groups from running after a restore. Restored data makes them repeat work, such
/// as a payout, so an operator must be able to pause them first.
/// </summary>
internal static class RestoreHold
{
    public const string Key = "redis:restored";

    public const string Reason
        = $"A backup was restored. Pause the jobs and groups that must not repeat work, and then delete the key {Key}.";

    /// <summary>Returns true if the key exists.</summary>
    /// <remarks>A cluster has no such key, because all shards would then depend on the one that stores it.</remarks>
    public static async Task<bool> IsActiveAsync(RedisDeployment deployment, CancellationToken cancellationToken)
    {
        if (deployment.IsCluster)
        {
            return false;
        }

        var value = await deployment.RunAsync(
            Key,
            database => database.StringGetAsync(Key, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        return !value.IsNull;
    }
}
