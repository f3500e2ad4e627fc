using AspireRedis.Harness;
using AspireRedis.LocalServers;
using StackExchange.Redis;
using Xunit;

namespace AspireRedis.Topology.Tests;

/// <summary>Tests two regions with real servers, but without a region agent.</summary>
public sealed class LocalRegionsTests(RegionsFixture fixture) : IClassFixture<RegionsFixture>
{
    private LocalRegions Regions => fixture.Regions;

    private RedisProcess Head => Regions.Standby[Regions.Standby.Topology.Primary];

    [Fact]
    public async Task What_is_written_in_the_active_region_arrives_at_the_end_of_the_chain_once_the_link_is_whole()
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
    [InlineData(true, RedisRegionUsers.Sentinel, "WRONGPASS")]
    [InlineData(true, RedisRegionUsers.Control, "WRONGPASS")]
    [InlineData(false, RedisRegionUsers.Application, "NOPERM")]
    [InlineData(false, RedisRegionUsers.Replication, "NOPERM")]
    [InlineData(false, null, "NOAUTH")]
    public async Task Nobody_but_who_administers_its_own_region_makes_the_head_a_primary(bool ofTheOther, string? user, string error)
    {
        var users = (ofTheOther ? Regions.Active : Regions.Standby).Topology.Options.Users!;
        var login = user is null ? null : new RedisLogin(user, users.PasswordOf(user));
        var refused = await Assert.ThrowsAsync<RedisServerException>(
            () => Head.Node.Address.ExecuteAsync(login, null, default, "REPLICAOF", "NO", "ONE"));
        Assert.StartsWith(error, refused.Message, StringComparison.Ordinal);
    }
}

/// <summary>Starts two regions for one test class.</summary>
public sealed class RegionsFixture : IAsyncLifetime
{
    private readonly TemporaryDirectory _directory = new();
    private LocalRegions? _regions;

    public LocalRegions Regions => _regions!;

    public async Task InitializeAsync()
        => _regions = await LocalRegions.StartAsync(_directory.Path, latency: TimeSpan.FromMilliseconds(20));

    public async Task DisposeAsync()
    {
        if (_regions is not null)
        {
            await _regions.DisposeAsync();
        }
        _directory.Dispose();
    }
}

/// <summary>
/// Tests a failover in the active region. After the failover, the standby does not replicate until it receives the new primary's address.
/// </summary>
[Trait("Category", "Long")]
public sealed class RegionFailoverTests(RegionsFixture fixture) : IClassFixture<RegionsFixture>
{
    private LocalRegions Regions => fixture.Regions;

    private RedisProcess Head => Regions.Standby[Regions.Standby.Topology.Primary];

    [Fact]
    public async Task The_active_region_fails_over_with_its_own_users_and_its_Sentinels_are_not_let_in_at_the_head()
    {
        var (active, standby) = (Regions.Active, Regions.Standby);
        // Every 10 s, the Sentinels read the list of replicas from the primary, and then try to connect to the standby's main replica.
        await Eventually.TrueAsync(
            async () => ((object?[])(await active[active.Topology.Sentinels[0]].ExecuteAsync(default, "SENTINEL", "REPLICAS", "us"))!)
                .Cast<object?[]>().Any(r => r.Contains($"{Head.Node.Address}")),
            "the active region's Sentinels list the main replica");
        await Eventually.TrueAsync(
            async () => ((object?[])(await Head.ExecuteAsync(default, "ACL", "LOG"))!)
                .Cast<object?[]>().Any(e => e.Contains("auth") && e.Contains("sentinel")),
            "the main replica has rejected the Sentinels");

        var first = await active.CurrentPrimaryAsync();
        active[first].Kill();
        await active.WaitForPrimaryOtherThanAsync(first);
        await active[first].StartAsync();
        await active.WaitUntilCompleteAsync();
        // The main replica must still be a replica. There is no agent that could tell it to replicate from the new primary, and the active
        // region's Sentinels cannot log in.
        Assert.Equal("slave", ((object?[])(await Head.ExecuteAsync(default, "ROLE"))!)[0]);
        Assert.All((await new RedisTopologyProbe(standby.Topology).ReportAsync(default, standby.Topology.Sentinels)).Values,
            report => Assert.True(report!.IsIdle));
    }
}
