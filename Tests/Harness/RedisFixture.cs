using AspireRedis.Hosting;

namespace AspireRedis.Harness;

/// <summary>A single Redis server.</summary>
public class RedisFixture() : LocalRedisFixture(new RedisTopologyOptions { Replicas = 0, Sentinels = 0 });
