using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.AspNetCore;

public sealed class SeveralDeploymentsTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Second_deployment_has_its_own_keyed_services_consumers_and_health_checks()
    {
        await using var own = await OwnServers.StartAsync();
        var builder = TestHost.CreateBuilder(redis.ConnectionString);
        builder.Configuration["ConnectionStrings:my_reports"] = own.ConnectionString;
        builder.AddRedisCoordination().NamedAfterHost();
        builder.AddRedisCoordination("my-reports").NamedAfterHost();
        builder.AddRedisCoordination("my-reports").AddHandler<Numbered, Recorder>("g").AddRecurringJob<Recorder>("several", "* * * * * *")
            .Services.AddSingleton<Recorder>();
        using var host = await TestHost.BuildAndStartAsync(builder);
        var services = host.Services;
        var first = services.GetRequiredService<RedisDeployment>();
        var second = services.GetRequiredKeyedService<RedisDeployment>("my-reports");

        await using (await services.GetRequiredKeyedService<ILeaseProvider>("my-reports").AcquireAsync("several:lease"))
        {
            Assert.True(await second.Database.KeyExistsAsync("several:lease:{default}"));
            Assert.False(await first.Database.KeyExistsAsync("several:lease:{default}"));
        }
        await services.GetRequiredKeyedService<IEventPublisher>("my-reports").PublishAsync(new Numbered(7));
        await Eventually.TrueAsync(() => services.GetRequiredService<Recorder>().Numbers.Contains(7), "the event is consumed");
        var jobs = services.GetRequiredKeyedService<IRecurringJobs>("my-reports");
        await Eventually.TrueAsync(async () => await jobs.ListAsync() is [{ History: [_, ..] }], "the job runs");
        Assert.Empty(await services.GetRequiredService<IRecurringJobs>().ListAsync());
        Assert.True(await second.Database.KeyExistsAsync("recurring-job-state:{default}:several"));
        Assert.False(await first.Database.KeyExistsAsync("recurring-job-state:{default}:several"));

        var health = services.GetRequiredService<HealthCheckService>();
        Assert.Equal(
            ["consumers", "consumers:my-reports", "jobs", "jobs:my-reports", "records", "records:my-reports",
                "redis-coordination", "redis-coordination:my-reports",
                "redis-server", "redis-server:my-reports", "sagas", "sagas:my-reports"],
            (await health.CheckHealthAsync()).Entries.Keys.Order(StringComparer.Ordinal));
        await own.Server.StopAsync();
        await Eventually.HoldsAsync(async () =>
        {
            var entries = (await health.CheckHealthAsync()).Entries;
            Assert.Equal((HealthStatus.Healthy, HealthStatus.Unhealthy), (entries["redis-coordination"].Status, entries["redis-coordination:my-reports"].Status));
        }, "only the second deployment is unhealthy");
        await host.StopAsync();

        Assert.Same(first, services.GetRequiredKeyedService<RedisDeployment>("redis"));
    }

    [Fact]
    public async Task Library_does_not_use_a_connection_registered_by_the_application()
    {
        var builder = TestHost.CreateBuilder(redis.ConnectionString);
        builder.AddRedisCoordination().NamedAfterHost();
        builder.Services.AddSingleton<IConnectionMultiplexer>(_ => throw new InvalidOperationException("This connection belongs to a cache."));
        builder.Services.Configure<ConfigurationOptions>(options => options.EndPoints.Add("cache.invalid", 1));
        using var host = await TestHost.BuildAndStartAsync(builder);

        await using var lease = await host.Services.GetRequiredService<ILeaseProvider>().AcquireAsync("cache");

        Assert.Equal(["cache.invalid:1"], host.Services.GetRequiredService<Microsoft.Extensions.Options.IOptions<ConfigurationOptions>>()
            .Value.EndPoints.Select(EndPointCollection.ToString));
        await host.StopAsync();
    }

    private sealed class Recorder : IEventHandler<Numbered>, IRecurringJob
    {
        public ConcurrentQueue<int> Numbers { get; } = new();

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;

        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            Numbers.Enqueue(message.Number);
            return Task.CompletedTask;
        }
    }
}
