using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Tool.Doctor;
using StackExchange.Redis;
using Xunit;

namespace AspireRedis.Topology.Tests.Support;

/// <summary>Contains the helpers that the <c>ManagedServiceTests</c> of several tiers share.</summary>
public abstract class ManagedServiceTestBase
{
    private protected const string NoWait = "durability Replica: .*WAIT.*";

    private protected static async Task TryAsync(string profile, string missing)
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
