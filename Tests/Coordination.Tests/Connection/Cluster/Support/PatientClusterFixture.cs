using AspireRedis.Harness;
using AspireRedis.Hosting;

namespace AspireRedis.Coordination.Tests.Support;

public sealed class PatientClusterFixture : ClusterFixture
{
    // With this long timeout, the cluster does not start a failover during the test. Any failover must therefore be a forced one.
    protected override RedisClusterOptions Options => base.Options with { NodeTimeout = TimeSpan.FromMinutes(5) };
}
