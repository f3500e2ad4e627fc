using AspireRedis.Hosting;

namespace AspireRedis.Harness;

/// <summary>One primary, two replicas and three Sentinels.</summary>
public class SentinelFixture() : LocalRedisFixture(new RedisTopologyOptions());
