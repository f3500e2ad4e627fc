using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests hosts that are asked to stop before, during and just after their start.</summary>
public sealed class StopTests
{
    private static readonly int[] s_milliseconds = [0, 1, 3, 10, 30, 100, 300, 1000];

    [Theory]
    [InlineData("running")]
    [InlineData("killed")]
    [InlineData("frozen")]
    public async Task Host_that_is_stopped_at_any_moment_ends_without_an_error(string server)
    {
        await using var own = await OwnServers.StartAsync();
        if (server == "killed")
        {
            own.Server.Kill();
        }
        else if (server == "frozen")
        {
            own.Server.Freeze();
        }

        await Task.WhenAll(s_milliseconds.Select(delay => RunAndStopAsync(own.ConnectionString, TimeSpan.FromMilliseconds(delay))));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Host_that_has_never_started_stops_without_an_error()
    {
        var log = new LogLines();
        using var host = Build("127.0.0.1:1", log);

        await host.StopAsync().WaitAsync(Eventually.DefaultBound);

        Assert.DoesNotContain(log.Lines, line => line.Level >= LogLevel.Error);
    }

    [Fact]
    public async Task Web_host_that_is_stopped_while_it_waits_for_Redis_gets_only_the_exception_of_Kestrel()
    {
        await using var own = await OwnServers.StartAsync();
        own.Server.Freeze();
        var log = new LogLines();
        var builder = TestHost.CreateWebBuilder();
        Configure(builder, own.ConnectionString, log);
        var app = builder.Build();

        var running = app.RunAsync("http://127.0.0.1:0");
        app.Lifetime.StopApplication();

        var thrown = await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running.WaitAsync(Eventually.DefaultBound));
        Assert.Contains("KestrelServer", thrown.StackTrace, StringComparison.Ordinal);
        Assert.DoesNotContain(log.Lines, line => line.Level >= LogLevel.Error && line.Exception != thrown);
    }

    [Fact]
    public async Task Leader_service_does_not_run_in_a_host_that_fails_to_start()
    {
        await using var own = await OwnServers.StartAsync();
        var log = new LogLines();
        var builder = TestHost.CreateBuilder();
        Configure(builder, own.ConnectionString, log);
        builder.Services.AddHostedService<FailsToStart>();

        await Assert.ThrowsAsync<IOException>(() => builder.Build().RunAsync());

        Assert.Empty(log.Of(typeof(LeaderService).FullName!));
    }

    private static async Task RunAndStopAsync(string connectionString, TimeSpan delay)
    {
        var log = new LogLines();
        var host = Build(connectionString, log);
        var lifetime = host.Services.GetRequiredService<IHostApplicationLifetime>();

        // This call returns when the host has begun to start. The signal SIGTERM has the same effect as StopApplication.
        var running = host.RunAsync();
        await Task.Delay(delay);
        lifetime.StopApplication();

        await running.WaitAsync(Eventually.DefaultBound);
        Assert.DoesNotContain(log.Lines, line => line.Level >= LogLevel.Error);
    }

    private static IHost Build(string connectionString, LogLines log)
    {
        var builder = TestHost.CreateBuilder();
        Configure(builder, connectionString, log);
        return builder.Build();
    }

    private static void Configure(IHostApplicationBuilder builder, string connectionString, LogLines log)
    {
        builder.Logging.ClearProviders().AddProvider(log);
        builder.Configuration["ConnectionStrings:redis"] = connectionString;
        builder.AddRedisCoordination().NamedAfterHost()
            .AddHandler<Numbered, Idle>("group", group => group.StartAt = StartPosition.End)
            .AddChannelHandler<Numbered, Idle>()
            .AddRecurringJob<Idle>("job", "* * * * * *")
            .AddLeaderService<Leader>("leader");
    }

    private sealed class Idle : IEventHandler<Numbered>, IChannelHandler<Numbered>, IRecurringJob
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;

        public Task HandleAsync(Numbered message, CancellationToken cancellationToken) => Task.CompletedTask;

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }

    /// <summary>Fails like a web server whose port is in use. It first waits for a job, to give a leader service time to start.</summary>
    private sealed class FailsToStart(IRecurringJobs jobs) : IHostedService
    {
        public async Task StartAsync(CancellationToken cancellationToken)
        {
            await Eventually.TrueAsync(async () => await jobs.GetAsync("job") is { History.Count: > 0 }, "the job has run", null, cancellationToken);
            throw new IOException("The address is already in use.");
        }

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    private sealed class Leader : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) => Task.Delay(Timeout.Infinite, stoppingToken);
    }
}
