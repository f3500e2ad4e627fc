using AspireRedis.Chaos.LockHistory.Checking;
using AspireRedis.Chaos.LockHistory.Faults;
using AspireRedis.Hosting;
using AspireRedis.Puppet.Contending.Locks;

namespace AspireRedis.Chaos.LockHistory.Running;

/// <summary>Describes a lock under test, with its Redis deployment, the faults to inject and the guarantees to check.</summary>
/// <param name="Name">The name on the command line and in results.</param>
/// <param name="Lock">The lock implementation.</param>
/// <param name="Redis">The Redis deployment.</param>
/// <param name="Faults">The kinds of faults to inject into Redis.</param>
public sealed record LockSystem(string Name, LockKind Lock, RedisTopologyOptions Redis, IReadOnlyList<RedisFaultKind> Faults)
{
    /// <summary>
    /// Gets the library's leases on a single server that syncs each write to disk, so that it never loses an acknowledged write.
    /// </summary>
    public static LockSystem Alone { get; } = new("alone", LockKind.Lease, OneServer, [RedisFaultKind.Kill, RedisFaultKind.Pause]);

    /// <summary>Gets the library's leases on a primary with two replicas and three Sentinels.</summary>
    public static LockSystem Sentinel { get; } = new(
        "sentinel",
        LockKind.Lease,
        new RedisTopologyOptions(),
        [RedisFaultKind.Kill, RedisFaultKind.Freeze, RedisFaultKind.Failover, RedisFaultKind.Pause, RedisFaultKind.KillReplica,
            RedisFaultKind.ClockBehind, RedisFaultKind.CutOffPrimary]);

    /// <summary>Gets leases at level <c>Memory</c> with the same faults. A failover may give them a second holder.</summary>
    public static LockSystem Memory { get; } = Sentinel with { Name = "memory", Lock = LockKind.MemoryLease, IsDurable = false };

    /// <summary>Gets the same leases and deployment as <see cref="Sentinel"/>, whose Sentinels are replaced during the run.</summary>
    public static LockSystem Durable { get; } = Sentinel with { Name = "durable", Faults = [RedisFaultKind.ReplaceSentinels] };

    /// <summary>Gets Redlock on five nodes that sync each write to disk. A separate server stores the protected data.</summary>
    public static LockSystem Redlock { get; } = new(
        "redlock",
        LockKind.Redlock,
        OneServer with { LockNodes = 5 },
        [RedisFaultKind.KillLockNodes, RedisFaultKind.FreezeLockNodes]);

    /// <summary>Gets the systems that must not have violations.</summary>
    public static IReadOnlyList<LockSystem> All { get; } = [Alone, Sentinel, Memory, Durable, Redlock];

    /// <summary>Gets whether the lock must survive a failover.</summary>
    public bool IsDurable { get; init; } = true;

    public TimeSpan Ttl { get; init; } = TimeSpan.FromMilliseconds(1500);

    public TimeSpan HandoffTimeout { get; init; } = TimeSpan.FromMilliseconds(400);

    private static RedisTopologyOptions OneServer => new() { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.AofAlways };

    public CheckerOptions Checks => new() { Ttl = Ttl, HandoffTimeout = HandoffTimeout, Fair = Lock != LockKind.Redlock,
        IsDurable = IsDurable, StoreKeepsAnswered = Redis is { Replicas: 0, Persistence: RedisPersistence.AofAlways } };

    /// <summary>
    /// Returns a lock on a single server without faults. Tests use it to check that the checker detects deliberately faulty locks.
    /// </summary>
    public static LockSystem OnOneServer(LockKind kind) => new(kind.ToString(), kind, OneServer, []);
}
