using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Puppet.Projecting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions.Tests.Operations;

public sealed class ProjectionRegionTests : OwnRegionsTests
{
    private readonly LogLines _log = new();

    [Fact]
    public async Task Standby_shows_no_removed_rows_and_finishes_a_rebuild_after_a_switch()
    {
        await Regions.ActivateAsync();
        using var active = await StartAsync(TwoRegions.A);
        using var standby = await StartAsync(TwoRegions.B);
        await OpenTicketAsync(active, "t1");
        await UntilOpenedAsync(active, 1);

        // This instance only starts the rebuild, so the other region must finish it.
        await active.StopAsync();
        await active.Services.GetRequiredService<IProjections>().RebuildAsync<TeamFigures>();
        await Assert.ThrowsAsync<RegionNotActiveException>(() => ReadAsync(standby));
        await standby.Services.Deployment().Projections.CheckAsync(default);
        Assert.Empty(standby.Services.Deployment().MigrationsAndBuilds.Unfinished);

        await Regions.CreateOperator(TwoRegions.A).SwitchAsync(TwoRegions.B);
        TeamFigures? first = null;
        await Eventually.HoldsAsync(async () => first = await ReadAsync(standby), "a read succeeds", TwoRegions.Bound);
        Assert.Equal(new TeamFigures(Opened: 1), first);
        await OpenTicketAsync(standby, "t2");
        await UntilOpenedAsync(standby, 2);

        var warnings = _log.Lines.Where(line => line.Level >= LogLevel.Warning);
        Assert.DoesNotContain(warnings, line => line.Text.Contains("team-figures", StringComparison.Ordinal));
        await standby.StopAsync();
    }

    private static IRedisStore StoreOf(IHost host) => host.Services.GetRequiredService<IRedisStore>();

    private static Task<TeamFigures?> ReadAsync(IHost host) => StoreOf(host).GetAsync<TeamFigures>("sales");

    private static Task<long> OpenTicketAsync(IHost host, string id)
        => StoreOf(host).TransactAsync(tx => tx.AppendAsync<Ticket>(id, new TicketOpened(id, "sales")));

    private static Task UntilOpenedAsync(IHost host, int count)
        => Eventually.HoldsAsync(async () => Assert.Equal(count, (await ReadAsync(host))?.Opened), "the row is current", TwoRegions.Bound);

    private async Task<IHost> StartAsync(string region)
    {
        var builder = TestHost.CreateBuilder(Regions[region].ConnectionString);
        builder.Configuration.AddJsonFile(Regions.ConfigurationFor(region));
        builder.Logging.AddProvider(_log);
        builder.AddRedisRegion();
        builder.Services.AddRedisCoordinationCore().NamedAfterHost().AddHistories().AddFigures();
        return await TestHost.BuildAndStartAsync(builder);
    }
}
