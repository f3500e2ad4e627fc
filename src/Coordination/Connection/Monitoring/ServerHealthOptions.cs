namespace AspireRedis.Coordination;

/// <summary>
/// Limits for the health check <c>redis-server</c>. If a primary exceeds a limit or cannot write to its disk, the check is degraded, but
/// never unhealthy. The configuration section is <c>Redis:Health</c>.
/// </summary>
public sealed class ServerHealthOptions
{
    /// <summary>
    /// Gets or sets the maximum fraction of its memory that a primary may use, between 0 and 1. The available memory is <c>maxmemory</c>,
    /// or the machine's memory if this setting is missing. Default 0.8.
    /// </summary>
    public double MaxMemory { get; set; } = 0.8;

    /// <summary>
    /// Gets or sets the minimum free space, in bytes, on the disk with the primary's data. The free space must also be at least twice the
    /// memory that the primary uses. Default 1 GiB. The free space is known only if the server runs on the same machine and outside a
    /// container, or if the key <c>redis:disk</c> reports it.
    /// </summary>
    public long MinFreeDisk { get; set; } = 1024 * 1024 * 1024;

    /// <summary>
    /// Gets or sets a value indicating whether a primary must have an append-only file. Default true. Set it to false if your vendor
    /// protects the data in another way, or if you can afford to lose it.
    /// </summary>
    public bool RequireAppendOnlyFile { get; set; } = true;

    /// <summary>Gets or sets the maximum time since a replica last acknowledged data. Default 10 s.</summary>
    public TimeSpan MaxReplicaLag { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Gets or sets the minimum number of replicas in sync. Null, the default, means the highest number that this instance has observed.
    /// </summary>
    public int? MinReplicas { get; set; }

    /// <summary>
    /// Gets or sets the time for which the check stays degraded after a primary evicted keys or rejected connections. Default 5 min.
    /// </summary>
    public TimeSpan RemindFor { get; set; } = TimeSpan.FromMinutes(5);
}
