namespace AspireRedis.Coordination;

/// <summary>
/// Selects what <c>AddRedisCoordination</c> adds to a host. The configuration section is <c>Redis</c>. Not safe for
/// concurrent use.
/// </summary>
public sealed class RedisCoordinationSettings
{
    /// <summary>Gets or sets a value indicating whether the health checks are left out. Default false.</summary>
    public bool DisableHealthChecks { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether an outage of Redis makes the health degraded instead of unhealthy. Set it in a
    /// service that accepts requests through its SQL outbox, so that a load balancer keeps its instances. Default false.
    /// </summary>
    public bool StaysReadyWithoutRedis { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether the library's spans are left out of OpenTelemetry. With several
    /// deployments, this must be set for all of them. Default false.
    /// </summary>
    public bool DisableTracing { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether the library's metrics are left out of OpenTelemetry. With several
    /// deployments, this must be set for all of them. Default false.
    /// </summary>
    public bool DisableMetrics { get; set; }
}
