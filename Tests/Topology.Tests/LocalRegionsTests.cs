using AspireRedis.Harness;
using AspireRedis.LocalServers;
using StackExchange.Redis;

namespace AspireRedis.Topology.Tests;

/// <summary>Tests two regions with real servers, but without a region agent.</summary>
public sealed class LocalRegionsTests(RegionsFixture fixture) : IClassFixture<RegionsFixture>
{
    private LocalRegions Regions => fixture.Regions;

    private RedisProcess Head => Regions.Standby[Regions.Standby.Topology.Primary];

    [Fact]
    public async Task Writes_in_the_active_region_reach_every_standby_node_after_the_link_heals()
    {
        var primary = Regions.Active[Regions.Active.Topology.Primary];
        var last = Regions.Standby[Regions.Standby.Topology.Replicas[0]];
        await primary.ExecuteAsync(default, "SET", "key", "1");
        await Eventually.TrueAsync(async () => await last.ExecuteAsync(default, "GET", "key") is "1", "the write has reached the last replica");

        Regions.Link.Cut();
        await primary.ExecuteAsync(default, "SET", "key", "2");
        await Task.Delay(500);
        Assert.Equal("1", await last.ExecuteAsync(default, "GET", "key"));
        Regions.Link.Heal();
        await Eventually.TrueAsync(async () => await last.ExecuteAsync(default, "GET", "key") is "2", "the write has reached the last replica");
        await Regions.Standby.WaitUntilCompleteAsync();
    }

    [Theory]
    [InlineData(true, DeploymentUsers.Sentinel, "WRONGPASS")]
    [InlineData(true, DeploymentUsers.Control, "WRONGPASS")]
    [InlineData(false, DeploymentUsers.Application, "NOPERM")]
    [InlineData(false, DeploymentUsers.Replication, "NOPERM")]
    [InlineData(false, null, "NOAUTH")]
    public async Task Only_the_administrator_of_the_standby_region_can_promote_its_servers(
        bool ofTheOther, string? user, string error)
    {
        var users = (ofTheOther ? Regions.Active : Regions.Standby).Topology.Options.Users!;
        var login = user is null ? null : new RedisLogin(user, users.PasswordOf(user));
        var refused = await Assert.ThrowsAsync<RedisServerException>(
            () => Head.Node.Address.ExecuteAsync(login, null, default, "REPLICAOF", "NO", "ONE"));
        Assert.StartsWith(error, refused.Message, StringComparison.Ordinal);
    }
}
