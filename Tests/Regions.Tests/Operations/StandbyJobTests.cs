using System.Collections.Concurrent;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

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
        using var service = CreateService(regions, services =>
        {
            services.AddRedisCoordinationCore().NamedAfterHost().AddRecurringJob<Job>("payout", "0 0 29 2 *");
            services.Decorate<IJobClock>(_ => clock);
        });
        await service.StartAsync();
        var jobs = service.Services.GetRequiredService<DeploymentRoot>().JobService;

        await Eventually.TrueAsync(() => clock.Calls >= 2, "a check was refused as in a switch", TwoRegions.Bound);
        Assert.Empty(jobs.Findings);

        clock.Failure = new IOException();
        await Eventually.TrueAsync(() => jobs.Findings.Count > 0, "another failure raises an alarm", TwoRegions.Bound);
        await regions.CreateOperator(TwoRegions.A).SwitchAsync(TwoRegions.B);

        await Eventually.TrueAsync(() => jobs.Findings.Count == 0, "the standby has cleared the alarm", TwoRegions.Bound);
        await service.StopAsync();
    }

    [Fact]
    public async Task Lost_region_that_returns_as_the_standby_has_no_job_alarms()
    {
        await using var regions = await TwoRegions.StartAsync(TimeSpan.FromMilliseconds(1));
        await regions.ActivateAsync();
        using var service = CreateService(regions, services =>
        {
            services.AddRedisCoordinationCore().NamedAfterHost().AddRecurringJob<Job>("payout", "0 0 29 2 *");
            services.Decorate<IJobClock>(_ => new FailingClock { Failure = new IOException() });
        });
        await service.StartAsync();
        var jobs = service.Services.GetRequiredService<DeploymentRoot>().JobService;
        await Eventually.TrueAsync(() => jobs.Findings.Count > 0, "the failure raises an alarm", TwoRegions.Bound);

        regions.Kill(TwoRegions.A);
        var operation = await regions.UntilLeaseExpiresAsync();
        await operation.PromoteAsync(TwoRegions.B);
        // The outage lasts for three intervals of the job's check, so that a check starts while no server responds.
        await Task.Delay(TimeSpan.FromSeconds(15));
        await regions.ReviveAsync(TwoRegions.A);

        await Eventually.TrueAsync(() => jobs.Findings.Count == 0, "the standby has cleared the alarm", TwoRegions.Bound);
        await service.StopAsync();
    }

    [Fact]
    public async Task Leader_service_stops_and_returns_with_its_region_without_an_error()
    {
        await using var regions = await TwoRegions.StartAsync(TimeSpan.FromMilliseconds(1));
        await regions.StartAgentAsync(TwoRegions.A);
        await regions.StartAgentAsync(TwoRegions.B);
        await regions.UntilAttachedAsync();
        using var log = new LogLines();
        ConcurrentQueue<string> steps = [];
        using var first = CreateService(regions, AddLeader);
        using var second = CreateService(regions, AddLeader);
        await Task.WhenAll(first.StartAsync(), second.StartAsync());
        await Eventually.TrueAsync(() => steps.Count == 1, "one instance leads", TwoRegions.Bound);

        await regions.CreateOperator(TwoRegions.A).SwitchAsync(TwoRegions.B);
        await Eventually.TrueAsync(() => steps.Count == 2, "the leader has stopped", TwoRegions.Bound);
        await regions.UntilAttachedAsync(active: TwoRegions.B, standby: TwoRegions.A);
        await regions.CreateOperator(TwoRegions.B).SwitchAsync(TwoRegions.A);
        await Eventually.TrueAsync(() => steps.Count == 3, "one instance leads again", TwoRegions.Bound);

        Assert.Equal(["start", "stop", "start"], steps);
        Assert.DoesNotContain(log.Lines, line => line.Level >= LogLevel.Error);
        await Task.WhenAll(first.StopAsync(), second.StopAsync());

        void AddLeader(IServiceCollection services)
        {
            services.AddSingleton(steps);
            services.AddSingleton<ILoggerProvider>(log);
            services.AddRedisCoordinationCore().NamedAfterHost().AddLeaderService<Leader>("import");
        }
    }

    private static IHost CreateService(TwoRegions regions, Action<IServiceCollection> configure)
    {
        var builder = TestHost.CreateBuilder(regions[TwoRegions.A].ConnectionString);
        builder.Configuration.AddJsonFile(regions.ConfigurationFor(TwoRegions.A));
        builder.AddRedisRegion();
        configure(builder.Services);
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

    private sealed class Leader(ConcurrentQueue<string> steps) : BackgroundService
    {
        protected override async Task ExecuteAsync(CancellationToken stoppingToken)
        {
            steps.Enqueue("start");
            await Task.Delay(Timeout.Infinite, stoppingToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            steps.Enqueue("stop");
        }
    }

    private sealed class Job : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
