using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Tool.Doctor;
using AspireRedis.Tool.Doctor.Reading;
using StackExchange.Redis;

namespace AspireRedis.Topology.Tests.Doctor;

/// <summary>Uses the basic features on each imitation of a managed service. docs/guides/managed-redis.md shows the same results.</summary>
public sealed class ManagedServiceTests
{
    private const string NoWait = "durability Replica: .*WAIT.*";

    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("elasticache-serverless", NoWait)]
    [InlineData("amr-enterprise", "")]
    public Task Each_feature_works_on_a_managed_service_or_reports_what_is_missing(string profile, string missing)
        => TryAsync(profile, missing);

    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("noeviction", false, "no-append-only-file")]
    [InlineData("amr-oss:configured", false, "")]
    [InlineData("amr-enterprise", false, "no-append-only-file eviction")]
    [InlineData("amr-enterprise", true, "")]
    [InlineData("no-streams", true, "missing-command")]
    public async Task Doctor_tool_applies_the_rules_and_waivers_of_the_release_check(string profile, bool isWaived, string findings)
    {
        await using var redis = await ManagedRedis.StartAsync(profile);
        Dictionary<string, string> variables = new()
        {
            ["Redis__Health__RequireAppendOnlyFile"] = $"{!isWaived}",
            ["Redis__AllowEviction"] = $"{isWaived}",
        };
        var choice = ConnectionChoice.Make(redis.ConnectionString, file: null, variables.GetValueOrDefault);

        var deployment = await new DeploymentReader(choice).ReadAsync(default);

        Assert.Equal(findings, string.Join(' ', ServerRule.BrokenBy(deployment.Facts).Select(rule => rule.Id)));
    }

    [ProgramTheory(RequiredProgram.Python)]
    [Trait("Speed", "Long")]
    [InlineData("plain", "")]
    [InlineData("two-replicas", "")]
    [InlineData("elasticache", "")]
    [InlineData("elasticache-cluster", "")]
    [InlineData("memorystore", "")]
    [InlineData("amr-oss", "")]
    [InlineData("amr-oss-tls", "durability Replica: .*0 of 1.*")]
    [InlineData("amr-nonclustered", "")]
    [InlineData("redis-cloud-essentials", NoWait)]
    [InlineData("upstash", "")]
    [InlineData("heroku", "")]
    [InlineData("idle", "")]
    [InlineData("few-connections", "")]
    [InlineData("tokens", "")]
    [InlineData("tokens-cluster", "durability Replica: .*0 of 1.*")]
    [InlineData("redis-6", "start: .* Redis 6.0.14.*")]
    [InlineData("no-streams", "start: .* XADD.*")]
    public Task Each_feature_works_on_other_managed_services_or_reports_what_is_missing(string profile, string missing)
        => TryAsync(profile, missing);

    [ProgramFact(RequiredProgram.Python)]
    public async Task Imitation_does_not_change_data_that_contains_the_port_of_a_server()
    {
        await using var redis = await ManagedRedis.StartAsync("plain");
        await using var connection = await ConnectionMultiplexer.ConnectAsync(redis.ConnectionString);
        var ports = Enumerable.Range(PortAllocator.MinPort, PortAllocator.MaxPort - PortAllocator.MinPort + 1).ToArray();

        // The name of a consumer contains a process id, which can equal a port.
        var names = string.Join(' ', ports.Select(port => $"machine-{port}-consumer"));
        var database = connection.GetDatabase();
        var echoedNames = await database.ExecuteAsync("ECHO", names);
        var echoedNumbers = await database.ScriptEvaluateAsync("return cjson.decode(ARGV[1])", values: [JsonSerializer.Serialize(ports)]);

        Assert.Equal(names, (string?)echoedNames);
        Assert.Equal(ports, (int[]?)echoedNumbers);
    }

    private static async Task TryAsync(string profile, string missing)
    {
        await using var redis = await ManagedRedis.StartAsync(profile);
        var options = RedisConnectionString.Parse(redis.ConnectionString);
        if (profile.StartsWith("tokens", StringComparison.Ordinal))
        {
            options.Password = $"token-{DateTimeOffset.UtcNow.AddHours(1).ToUnixTimeMilliseconds()}";
        }

        var results = await FeatureTrial.RunAsync(options, default);

        // No service lets a client read its settings, so none supports the level Fsync.
        var failed = results.Where(result => result.Error is not null).ToLookup(result => result.Feature == "durability Fsync");
        Assert.Matches($"^{missing}$", string.Join('\n', failed[false].Select(result => $"{result.Feature}: {result.Error}")));
        if (results.Count > 1)
        {
            Assert.Contains("Fsync", Assert.Single(failed[true]).Error, StringComparison.Ordinal);
            await using var deployment = await RedisDeployment.ConnectAsync(options);
            foreach (var primary in deployment.Primaries)
            {
                // The records of commits expire by themselves.
                var keys = (string[])(await primary.Database.ExecuteAsync("SCAN", [0, "COUNT", 1000], CommandFlags.DemandMaster))[1]!;
                Assert.All(keys, key => Assert.True(primary.Database.KeyTimeToLive(key).HasValue, $"{key} remains."));
            }
        }
    }
}
