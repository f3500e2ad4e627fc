using AspireRedis.Hosting;

namespace AspireRedis.Harness;

/// <summary>One primary and one replica, without Sentinels.</summary>
public sealed class ReplicaFixture() : LocalRedisFixture(new RedisTopologyOptions { Replicas = 1, Sentinels = 0 });
