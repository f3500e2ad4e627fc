using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Regions.Tests.Operations;

[Trait("Speed", "Long")]
public sealed class StandbyJobTests
{
    [Fact]
    public async Task Region_that_becomes_the_standby_has_no_job_alarms()
    {
        await using var regions = await TwoRegions.StartAsync(TimeSpan.FromMilliseconds(1));
        await regions.StartAgentAsync(TwoRegions.A);
        await regions.StartAgentAsync(TwoRegions.B);
        await regions.UntilAttachedAsync();
        var clock = new FailingClock { Failure = new RegionNotActiveException(TwoRegions.A, TwoRegions.B, epoch: 1) };
        using var service = CreateService(regions, clock);
        await service.StartAsync();
        var jobs = service.Services.GetRequiredService<DeploymentRoot>().JobService;

        await Eventually.TrueAsync(() => clock.Calls >= 2, "a check was refused as in a switch", TwoRegions.Bound);
        Assert.Empty(jobs.Problems);

        clock.Failure = new IOException();
        await Eventually.TrueAsync(() => jobs.Problems.Count > 0, "another failure raises an alarm", TwoRegions.Bound);
        await regions.CreateOperator(TwoRegions.A).SwitchAsync(TwoRegions.B);

        await Eventually.TrueAsync(() => jobs.Problems.Count == 0, "the standby has cleared the alarm", TwoRegions.Bound);
        await service.StopAsync();
    }

    private static IHost CreateService(TwoRegions regions, IJobClock clock)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddJsonFile(regions.ConfigurationFor(TwoRegions.A));
        builder.Configuration["ConnectionStrings:redis"] = regions[TwoRegions.A].ConnectionString;
        builder.AddRedisRegion();
        builder.Services.AddRedisCoordinationCore().AddRecurringJob<Job>("payout", "0 0 29 2 *");
        builder.Services.Decorate<IJobClock>(_ => clock);
        return builder.Build();
    }

    private sealed class FailingClock : IJobClock
    {
        private int _calls;

        public required Exception Failure { get; set; }

        public int Calls => _calls;

        public Task<DateTimeOffset> NowAsync(CancellationToken cancellationToken)
        {
            Interlocked.Increment(ref _calls);
            return Task.FromException<DateTimeOffset>(Failure);
        }
    }

    private sealed class Job : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
