using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions.Tests.Operations;

[Trait("Speed", "Long")]
public sealed class StandbyGroupTests
{
    private const string Stream = "events:invoice-due";

    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(3);

    [Fact]
    public async Task Only_the_active_region_reports_stranded_work()
    {
        await using var regions = await TwoRegions.StartAsync(TimeSpan.FromMilliseconds(1));
        await regions.StartAgentAsync(TwoRegions.A);
        await regions.StartAgentAsync(TwoRegions.B);
        await regions.UntilAttachedAsync();
        using var first = await StartServiceAsync(regions, TwoRegions.A);
        using var second = await StartServiceAsync(regions, TwoRegions.B);
        await Eventually.HoldsAsync(() => StrandAnEventAsync(first.Services.Deployment()), "the region accepts writes", s_bound);

        await Eventually.TrueAsync(() => ProblemsOf(first).Any(), "the active region reports the event", s_bound);
        Assert.Empty(ProblemsOf(second));

        await regions.CreateOperator(TwoRegions.A).SwitchAsync(TwoRegions.B);

        await Eventually.TrueAsync(() => !ProblemsOf(first).Any(), "the new standby has cleared the alarm", s_bound);
        await Eventually.TrueAsync(() => ProblemsOf(second).Any(), "the new active region reports the event", s_bound);
        Assert.Contains(Stream, Assert.Single(ProblemsOf(second)).Text, StringComparison.Ordinal);
        await Task.WhenAll(first.StopAsync(), second.StopAsync());
    }

    [Fact]
    public async Task Standby_creates_a_required_group_only_after_the_switch_and_raises_no_alarm()
    {
        await using var regions = await TwoRegions.StartAsync(TimeSpan.FromMilliseconds(1));
        await regions.StartAgentAsync(TwoRegions.A);
        await regions.StartAgentAsync(TwoRegions.B);
        await regions.UntilAttachedAsync();
        using var log = new LogLines();
        using var active = await StartServiceAsync(regions, TwoRegions.A, redis => Require(redis, "of-active"));
        using var standby = await StartServiceAsync(
            regions, TwoRegions.B, redis => Require(redis, "of-standby").Services.AddSingleton<ILoggerProvider>(log));

        await Eventually.HoldsAsync(() => AssertGroupsAsync(active, "of-active"), "the active region has its group", s_bound);

        await regions.CreateOperator(TwoRegions.A).SwitchAsync(TwoRegions.B);

        await Eventually.HoldsAsync(() => AssertGroupsAsync(standby, "of-active", "of-standby"), "both groups exist", s_bound);
        var warnings = log.Lines.Where(line => line.Level >= LogLevel.Warning);
        Assert.DoesNotContain(warnings, line => line.Category == typeof(StreamMaintenance).FullName);
        Assert.Empty(ProblemsOf(standby));
        Assert.Empty(standby.Services.Deployment().Maintenance!.Findings);
        await Task.WhenAll(active.StopAsync(), standby.StopAsync());

        static RedisCoordinationBuilder Require(RedisCoordinationBuilder redis, string group)
            => redis.ConfigureEvent<InvoiceDue>(events => events.RequiredGroups.Add(group));

        static async Task AssertGroupsAsync(IHost host, params string[] expected)
        {
            var groups = await host.Services.GetRequiredService<IConsumerGroups>().ListAsync();
            Assert.Equal(expected, groups.Select(status => status.Group));
        }
    }

    private static IEnumerable<Finding> ProblemsOf(IHost host) => host.Services.Deployment().GroupWatcher.Findings;

    /// <summary>Leaves a group with a waiting event, as an earlier release of the service would.</summary>
    private static async Task StrandAnEventAsync(DeploymentRoot root)
    {
        await root.Backend.ConsumerGroups.CreateAsync(Stream, "former", StartPosition.Beginning);
        await root.Store.WriteAsync(tx => tx.Publish(new InvoiceDue("7")));
        var group = new KnownGroup(new StreamReport(Stream, Partitions: null), "former");
        await root.Backend.GroupDirectory.RememberAsync("Billing", group, CancellationToken.None);
    }

    private static Task<IHost> StartServiceAsync(TwoRegions regions, string region)
        => StartServiceAsync(regions, region, redis => redis.AddHandler<InvoiceDue, Idle>("current"));

    private static async Task<IHost> StartServiceAsync(TwoRegions regions, string region, Action<RedisCoordinationBuilder> configure)
    {
        var builder = TestHost.CreateBuilder(regions[region].ConnectionString, "Billing");
        builder.Configuration.AddJsonFile(regions.ConfigurationFor(region));
        builder.AddRedisRegion();
        configure(builder.Services.AddRedisCoordinationCore().NamedAfterHost());
        return await TestHost.BuildAndStartAsync(builder);
    }

    [RedisName("invoice-due")]
    private sealed record InvoiceDue(string Id);

    private sealed class Idle : IEventHandler<InvoiceDue>
    {
        public Task HandleAsync(InvoiceDue message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
