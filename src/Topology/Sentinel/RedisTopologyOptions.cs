using AspireRedis.Topology;

namespace AspireRedis.Hosting;

/// <summary>Options for a deployment with Sentinels, or for lock nodes. Immutable.</summary>
public sealed record RedisTopologyOptions : RedisNodeOptions
{
    private static readonly TimeSpan s_defaultFailoverTimeout = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Gets the name that the Sentinels use for the primary. The name can contain letters, digits, <c>.</c>, <c>-</c> and <c>_</c>. Default
    /// <c>shop</c>.
    /// </summary>
    internal string ServiceName { get; init; } = "shop";

    /// <summary>Gets the number of replicas. Default 2.</summary>
    internal int Replicas { get; init; } = 2;

    /// <summary>Gets the number of Sentinels. Default 3. Without Sentinels, there is no failover.</summary>
    internal int Sentinels { get; init; } = 3;

    /// <summary>Gets the number of independent servers for Redlock. Default 0.</summary>
    internal int LockNodes { get; init; }

    /// <summary>
    /// Gets the time after which a Sentinel considers an unresponsive primary down. Default 2 seconds. In tests with less
    /// than 1.5 seconds, a second, unnecessary failover lost acknowledged writes.
    /// </summary>
    internal TimeSpan DownAfter { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Gets the maximum duration of a failover attempt. If an attempt fails, the Sentinels wait twice this time before the next one.
    /// Null, the default, means 5 seconds or <see cref="DownAfter"/>, whichever is longer.
    /// </summary>
    internal TimeSpan? FailoverTimeout { get; init; }

    /// <summary>Gets the users of a region, which replace the password; null if the deployment is not one of two regions.</summary>
    internal DeploymentUsers? Users { get; init; }

    /// <summary>
    /// Gets the active region that this deployment replicates from. The deployment then starts as a standby, and its Sentinels do not
    /// monitor a primary until the region is promoted. Null, the default, means that the deployment is not a standby.
    /// </summary>
    internal RedisStandby? Standby { get; init; }

    /// <summary>Gets a value indicating whether the deployment has only lock nodes.</summary>
    internal bool OnlyLockNodes { get; init; }

    /// <summary>Gets the number of Sentinels that must consider the primary down before a failover starts: a majority.</summary>
    internal int Quorum => (Sentinels / 2) + 1;

    /// <summary>Gets the effective failover timeout: <see cref="FailoverTimeout"/>, or its default if it is null.</summary>
    internal TimeSpan EffectiveFailoverTimeout => FailoverTimeout
        ?? (DownAfter > s_defaultFailoverTimeout ? DownAfter : s_defaultFailoverTimeout);

    internal override RedisLogin? Login => Users?.LoginOf(DeploymentUsers.Control) ?? base.Login;

    internal override DeploymentUsers? CommonUsers => Users ?? base.CommonUsers;

    /// <summary>Returns the servers, then the Sentinels, then the lock nodes.</summary>
    internal override IEnumerable<(string Name, RedisRole Role)> ListNodes()
    {
        var servers = OnlyLockNodes ? 0 : Replicas + 1;
        for (var number = 1; number <= servers; number++)
        {
            yield return ($"redis-{number}", number == 1 ? RedisRole.Primary : RedisRole.Replica);
        }

        for (var number = 1; number <= Sentinels; number++)
        {
            yield return ($"sentinel-{number}", RedisRole.Sentinel);
        }

        for (var number = 1; number <= LockNodes; number++)
        {
            yield return ($"lock-{number}", RedisRole.LockNode);
        }
    }

    internal override void Validate()
    {
        base.Validate();
        Require(IsServiceName(ServiceName), nameof(ServiceName), "must contain only letters, digits, '.', '-' and '_'");
        Require(Replicas >= 0, nameof(Replicas), "must not be negative");
        Require(Sentinels >= 0, nameof(Sentinels), "must not be negative");
        Require(LockNodes >= 0, nameof(LockNodes), "must not be negative");
        Require(
            LockNodes == 0 || !$"{Password}{Tls?.Suffix}".Contains(';', StringComparison.Ordinal),
            nameof(Password),
            "and certificate paths of Redlock nodes must not contain a semicolon, because it separates their connection strings");
        ValidateRegion();
        ValidatePersistence();
    }

    private void ValidatePersistence()
    {
        if (Persistence != RedisPersistence.AofNoFsync)
        {
            return;
        }

        Require(LockNodes == 0, nameof(Persistence), "cannot be AofNoFsync for Redlock nodes or witnesses");
        Require(Users is null, nameof(Persistence), "cannot be AofNoFsync in a region");
        Require(Replicas > 0 && Sentinels > 0, nameof(Persistence), "can be AofNoFsync only with replicas and Sentinels");
    }

    private void ValidateRegion()
    {
        if (Users is null)
        {
            Require(
                Standby is null,
                nameof(Standby),
                $"requires {nameof(Users)}. Otherwise, the Sentinels of the active region could reconfigure the standby");
            return;
        }

        Require(Password is null, nameof(Password), $"must be null if {nameof(Users)} is set");
        Require(
            Sentinels > 0 && LockNodes == 0,
            nameof(Users),
            "require Sentinels and no lock nodes. Put the witnesses of the regions into a deployment of their own");
        Require(
            Standby?.Users != Users,
            nameof(Standby),
            "must have the users of the active region, not those of this one");
    }

    private static bool IsServiceName(string? name) =>
        !string.IsNullOrEmpty(name) && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_');
}
