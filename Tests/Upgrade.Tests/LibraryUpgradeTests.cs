using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Upgrade.Tests;

/// <summary>Upgrades a service from the release of each stored format to this checkout. Only the previous version runs beside it.</summary>
[Trait("Speed", "Long")]
[Collection(nameof(StoredFormat))]
public sealed class LibraryUpgradeTests(PostgresFixture postgres, ITestOutputHelper output) : IClassFixture<PostgresFixture>
{
    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Program_of_format_4_opens_its_data_after_the_upgrade_steps_beside_its_release_and_after_a_rollback()
    {
        var old = await StoredFormat.Four.BuildServiceAsync();

        await AssertAllPassAsync(StartUpgrades(StoredFormat.Four, old, current: BuiltProject.Path("Tests/UpgradeService")));
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Program_of_format_3_opens_its_data_after_the_upgrade_steps_with_the_packed_packages()
    {
        using var upgraded = new UpgradedService();
        var builds = await Task.WhenAll(StoredFormat.Three.BuildServiceAsync(), upgraded.BuildAsync());

        await AssertAllPassAsync(StartUpgrades(StoredFormat.Three, old: builds[0], current: builds[1]));
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Data_of_earlier_formats_opens_after_their_instances_have_stopped()
    {
        StoredFormat[] formats = [StoredFormat.One, StoredFormat.Two];
        var builds = await Task.WhenAll(formats.Select(format => format.BuildServiceAsync()));
        var current = BuiltProject.Path("Tests/UpgradeService");

        await AssertAllPassAsync(formats.Zip(builds).SelectMany(build => StartUpgrades(build.First, build.Second, current)));
    }

    private static async Task AssertAllPassAsync(IEnumerable<Task> upgrades)
    {
        var all = Task.WhenAll(upgrades);
        await all.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);

        Assert.True(all.IsCompletedSuccessfully, string.Join("\n\n", all.Exception?.InnerExceptions ?? []));
    }

    private static async Task CheckAsync(ServiceUpgrade upgrade, StoredFormat format, string old, string current)
    {
        await upgrade.RunAsync(current, "check");
        if (format != StoredFormat.Previous)
        {
            return;
        }

        await Task.WhenAll(upgrade.RunAsync(old, "share"), upgrade.RunAsync(current, "share"));
        await upgrade.RunAsync(old, "check");
    }

    // The upgrades mostly wait for deadlines, so they all run at once.
    private Task[] StartUpgrades(StoredFormat format, string old, string current)
        => [UpgradeOnOneServerAsync(format, old, current), UpgradeOnClusterWithUserAsync(format, old, current)];

    private async Task UpgradeOnOneServerAsync(StoredFormat format, string old, string current)
    {
        await using var servers = await OwnServers.StartAsync();
        using var upgrade = new ServiceUpgrade($"server of format {format.Number}", servers.Redis, DatabaseOf("server", format), output);

        await upgrade.WriteAsync(old);
        await CheckAsync(upgrade, format, old, current);
    }

    private async Task UpgradeOnClusterWithUserAsync(StoredFormat format, string old, string current)
    {
        // This is the default of Redis. A shorter timeout could begin a failover while several services start at once.
        var topology = RedisClusterTopology.Create(new RedisClusterOptions { NodeTimeout = TimeSpan.FromSeconds(15) });
        await using var cluster = await LocalCluster.StartAsync(topology);
        using var upgrade = new ServiceUpgrade($"cluster of format {format.Number}", cluster, DatabaseOf("cluster", format), output);
        await upgrade.ApplyRulesAsync(old);

        await upgrade.WriteAsync(old);
        if (format == StoredFormat.One)
        {
            // This is an upgrade step of 0.2.0.
            await upgrade.ApplyRulesAsync(current);
        }

        if (format == StoredFormat.Two)
        {
            // This is an upgrade step of 0.4.0. Users of the previous version keep their rules.
            await upgrade.AddRuleAsync("(~tab:history:{* +rename)");
        }

        await CheckAsync(upgrade, format, old, current);
    }

    private string DatabaseOf(string topology, StoredFormat format) => $"{postgres.ConnectionString};Database={topology}{format.Number}";
}
