using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Tool.Doctor.Reading;
using AspireRedis.Tool.Doctor.Rules;
using Xunit;

namespace AspireRedis.Topology.Tests.Full.Doctor;

/// <summary>Uses every feature on each imitation of a managed service. docs/managed-redis.md shows the same results.</summary>
public sealed class ManagedServiceTests : ManagedServiceTestBase
{
    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("elasticache-serverless", NoWait)]
    [InlineData("amr-enterprise", "")]
    public Task Each_feature_works_on_a_managed_service_or_reports_what_is_missing(string profile, string missing)
        => TryAsync(profile, missing);

    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("noeviction", "")]
    [InlineData("amr-noeviction", "")]
    [InlineData("amr-enterprise", "eviction")]
    public async Task Doctor_tool_reports_only_problems_that_the_user_can_fix(string profile, string findings)
    {
        await using var redis = await ManagedRedis.StartAsync(profile);

        var deployment = await new DeploymentReader(new(RedisConnectionString.Parse(redis.ConnectionString), null)).ReadAsync(default);

        Assert.Equal(findings, string.Join(' ', Rule.Examine(deployment).Select(finding => finding.Rule.Id)));
    }
}
