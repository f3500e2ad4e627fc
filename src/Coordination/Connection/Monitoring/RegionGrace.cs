namespace AspireRedis.Coordination;

/// <summary>
/// Distinguishes a fault from a switch of regions. A region that changes its role loses connections and replicas, and
/// its services learn the reason a little later.
/// </summary>
internal static class RegionGrace
{
    public static TimeSpan Period { get; } = TimeSpan.FromSeconds(5);

    /// <summary>Returns true if there are no regions, or if this one is settled now and after the <see cref="Period"/>.</summary>
    public static async Task<bool> StaysSettledAsync(RedisDeployment deployment)
    {
        if (deployment.Guard is not { } guard)
        {
            return true;
        }

        if (!guard.IsSettled)
        {
            return false;
        }

        await Task.Delay(Period, deployment.Clock).ConfigureAwait(false);
        return guard.IsSettled;
    }
}
