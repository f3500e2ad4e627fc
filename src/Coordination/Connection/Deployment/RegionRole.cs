namespace AspireRedis.Coordination;

/// <summary>The role of this instance's region, for services that need nothing else from the deployment.</summary>
/// <param name="deployment">
/// The Redis deployment, or null if the data is in memory. If null, the region is always active.
/// </param>
internal sealed class RegionRole(RedisDeployment? deployment)
{
    /// <summary>Gets the name of the region, or null if the deployment has no regions.</summary>
    public string? Name => deployment?.Guard?.Region;

    /// <inheritdoc cref="RedisDeployment.IsStandby"/>
    public bool IsStandby => deployment is { IsStandby: true };

    /// <inheritdoc cref="RedisDeployment.IsDisconnected"/>
    public bool IsDisconnected => deployment is { IsDisconnected: true };

    /// <inheritdoc cref="RedisDeployment.WaitUntilActiveAsync"/>
    public Task WaitUntilActiveAsync(CancellationToken cancellationToken)
        => deployment?.WaitUntilActiveAsync(cancellationToken) ?? Task.CompletedTask;
}
