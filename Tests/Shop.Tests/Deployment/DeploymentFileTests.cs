using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Shop.Tests.Deployment;

/// <summary>Tests the files in <c>deploy/compose</c> without a container engine.</summary>
[Trait("Speed", "Fast")]
public sealed partial class DeploymentFileTests
{
    [Theory]
    [InlineData(false, "servers.acl", "server.conf")]
    [InlineData(true, "sentinels.acl", "sentinel.conf")]
    public async Task Redis_has_the_same_users_and_settings_as_in_development(bool isSentinel, string users, string settings)
    {
        var role = isSentinel ? RedisRole.Sentinel : RedisRole.Primary;
        var topology = RedisTopology.Create(new RedisTopologyOptions { Persistence = RedisPersistence.AofAlways }.ForShop());
        var lines = topology.ConfigurationText(topology.Nodes.First(n => n.Role == role), "/data")
            .Split('\n', StringSplitOptions.RemoveEmptyEntries);
        // user NAME on #HASH RULES
        var rules = lines.Where(l => l.StartsWith("user ", StringComparison.Ordinal)).Select(l => l.Split(' ', 5))
            .Select(words => $"{words[1]} {words[4]}");
        var path = Path.Combine(ComposeShop.Source, "redis", users);
        if (Environment.GetEnvironmentVariable("UPDATE_SNAPSHOTS") == "1")
        {
            await File.WriteAllLinesAsync(path, ["default ~* &* +@all", .. rules]);
        }
        var file = await File.ReadAllLinesAsync(path);
        Assert.Equal(["default ~* &* +@all", .. rules], file);

        var deployed = await File.ReadAllLinesAsync(Path.Combine(ComposeShop.Source, "redis", settings));
        Assert.Empty(lines.Where(l => !OwnSetting().IsMatch(l)).Except(deployed));
    }

    [Fact]
    public async Task Restore_without_a_complete_backup_changes_nothing()
    {
        await using var shop = new ComposeShop();
        await shop.InstallAsync("");

        Assert.EndsWith("is not a complete backup, so nothing was changed.", await shop.RunAsync("! ./shop restore missing.tar.gz 2>&1"),
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task Update_pulls_the_images_before_it_replaces_Redis_and_the_proxy()
    {
        await using var shop = new ComposeShop();
        await shop.InstallAsync("");

        var calls = await shop.RunAsync("""
            docker() { if [[ $2 = ps ]]; then printf 'proxy\nredis\n'; else echo "$2 ${*: -1}"; fi; }
            export -f docker
            ./shop update
            """);

        Assert.Equal("pull proxy\nup proxy\nup redis", calls);
    }

    [Fact]
    public async Task Worker_in_Kubernetes_gets_neither_the_service_key_nor_the_operator_key()
    {
        var manifests = await File.ReadAllTextAsync(Path.Combine(ComposeShop.Source, "..", "kubernetes", "shop", "shop.yaml"));

        var worker = manifests.Split("\n---").Single(part => part.Contains("image: notifications-worker", StringComparison.Ordinal));

        Assert.DoesNotMatch("ServiceKey|OperatorKey", worker);
    }

    [Fact]
    public async Task Each_alert_links_to_a_runbook()
    {
        var rules = await File.ReadAllTextAsync(Path.Combine(ComposeShop.Source, "prometheus", "alerts.yaml"));
        var runbooks = await File.ReadAllLinesAsync(Path.Combine(ComposeShop.Source, "..", "..", "docs", "guides", "runbooks.md"));

        Assert.All(rules.Split("- alert: ").Skip(1), rule => Assert.Contains(
            $"## {rule.Split("runbook: docs/guides/runbooks.md#")[1].Split('\n')[0].Replace('-', ' ')}", runbooks, StringComparer.OrdinalIgnoreCase));
    }

    /// <summary>Matches settings that differ between nodes: addresses, credentials, snapshots and the memory limit.</summary>
    [GeneratedRegex(@"^(user|bind|port|requirepass|masterauth|maxmemory|save) |127\.0\.0\.1|announce-port|-(user|pass) ")]
    private static partial Regex OwnSetting();
}
