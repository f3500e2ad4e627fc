using AspireRedis.Harness;
using Xunit;

namespace AspireRedis.Topology.Tests.Long.Doctor;

/// <summary>Uses every feature on each imitation of a managed service. docs/managed-redis.md shows the same results.</summary>
public sealed class ManagedServiceTests : ManagedServiceTestBase
{
    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("plain", "")]
    [InlineData("two-replicas", "")]
    [InlineData("elasticache", "")]
    [InlineData("elasticache-cluster", "")]
    [InlineData("memorystore", "")]
    [InlineData("amr-oss", "")]
    [InlineData("amr-oss-tls", "durability Replica: .*0 of 1.*")]
    [InlineData("amr-nonclustered", "")]
    [InlineData("redis-cloud-essentials", NoWait)]
    [InlineData("upstash", "sharded channels: .*unknown command.*")]
    [InlineData("heroku", "")]
    [InlineData("idle", "")]
    [InlineData("few-connections", "")]
    [InlineData("tokens", "")]
    [InlineData("tokens-cluster", "durability Replica: .*0 of 1.*")]
    [InlineData("redis-6", "start: The server runs Redis 6.0.14, .*")]
    [InlineData("no-streams", "start: This library needs streams, .*unknown command.*")]
    public Task Each_feature_works_on_other_managed_services_or_reports_what_is_missing(string profile, string missing)
        => TryAsync(profile, missing);
}
