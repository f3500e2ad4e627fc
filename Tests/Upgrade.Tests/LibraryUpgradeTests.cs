using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Xunit.Abstractions;

namespace AspireRedis.Upgrade.Tests;

/// <summary>Upgrades a service from the release of each stored format to this checkout, and rolls it back.</summary>
[Trait("Speed", "Long")]
public sealed class LibraryUpgradeTests(PostgresFixture postgres, ITestOutputHelper output) : IClassFixture<PostgresFixture>
{
    // The upgrades mostly wait for deadlines, so one test runs them all at once.
    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Data_of_each_format_opens_beside_its_release_and_after_a_rollback()
    {
        StoredFormat[] formats = [StoredFormat.One, StoredFormat.Two];
        var builds = await Task.WhenAll(formats.Select(format => format.BuildServiceAsync()));

        var onServers = formats.Zip(builds, UpgradeOnOneServerAsync);
        var onClusters = formats.Zip(builds, UpgradeOnClusterWithUserAsync);
        var upgrades = Task.WhenAll(onServers.Concat(onClusters));
        await upgrades.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);

        Assert.True(upgrades.IsCompletedSuccessfully, string.Join("\n\n", upgrades.Exception?.InnerExceptions ?? []));
    }

    private static async Task CheckAsync(ServiceUpgrade upgrade, string old)
    {
        var current = BuiltProject.Path("Tests/UpgradeService");
        await upgrade.RunAsync(current, "check");
        await Task.WhenAll(upgrade.RunAsync(old, "share"), upgrade.RunAsync(current, "share"));
        await upgrade.RunAsync(old, "check");
    }

    private async Task UpgradeOnOneServerAsync(StoredFormat format, string old)
    {
        await using var servers = await OwnServers.StartAsync();
        using var upgrade = new ServiceUpgrade($"server of format {format.Number}", servers.Redis, DatabaseOf("server", format), output);

        await upgrade.WriteAsync(old);
        await CheckAsync(upgrade, old);
    }

    private async Task UpgradeOnClusterWithUserAsync(StoredFormat format, string old)
    {
        // This is the default of Redis. A shorter timeout could begin a failover while several services start at once.
        var topology = RedisClusterTopology.Create(new RedisClusterOptions { NodeTimeout = TimeSpan.FromSeconds(15) });
        await using var cluster = await LocalCluster.StartAsync(topology);
        using var upgrade = new ServiceUpgrade($"cluster of format {format.Number}", cluster, DatabaseOf("cluster", format), output);
        await upgrade.ApplyRulesAsync(old);

        await upgrade.WriteAsync(old);
        if (format == StoredFormat.One)
        {
            // This is an upgrade step of 0.2.0. Users of later formats keep their rules.
            await upgrade.ApplyRulesAsync(BuiltProject.Path("Tests/UpgradeService"));
        }

        await CheckAsync(upgrade, old);
    }

    private string DatabaseOf(string topology, StoredFormat format) => $"{postgres.ConnectionString};Database={topology}{format.Number}";
}
