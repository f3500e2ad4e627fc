using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests what a service logs during a planned switchover.</summary>
public sealed class PlannedSwitchoverTests(SentinelFixture redis) : IClassFixture<SentinelFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Planned_switchover_logs_no_warning()
    {
        using var log = new LogLines();
        var builder = TestHost.CreateBuilder(redis.ConnectionString);
        builder.Logging.AddProvider(log);
        builder.Services.AddSingleton<Listener>();
        builder.Configuration["Redis:DurableWriter:AcknowledgeTimeout"] = "00:00:30";
        builder.AddRedisCoordination().NamedAfterHost().AddHandler<Numbered, Listener>("listeners");
        using var host = await TestHost.BuildAndStartAsync(builder);
        var (events, listener) = (host.Services.GetRequiredService<IEventPublisher>(), host.Services.GetRequiredService<Listener>());
        // Retries, because the host may start before it is connected.
        await Eventually.HoldsAsync(() => events.PublishAsync(new Numbered(1)), "Redis is available");
        await Eventually.TrueAsync(() => listener.Heard.Contains(1), "the event is handled");
        var before = await redis.Redis.CurrentPrimaryAsync();
        // Ignores earlier log lines, because on a busy machine, the first connection attempt may time out and log a warning.
        var started = log.Lines.Count;
        await new PlannedSwitchover(ConfigurationOptions.Parse(redis.ConnectionString), NullLogger<PlannedSwitchover>.Instance)
            .RunAsync();

        await events.PublishAsync(new Numbered(2));
        await Eventually.TrueAsync(() => listener.Heard.Contains(2), "the event on the new primary is handled", s_bound);
        // Expects two log lines: one for the interactive connection, and one for the subscription connection.
        await Eventually.TrueAsync(() => log.Lines.Skip(started).Count(l => l.Text.Contains("is restored", StringComparison.Ordinal)) >= 2,
            "both connections are restored", s_bound);
        Assert.NotEqual(before, await redis.Redis.CurrentPrimaryAsync());
        Assert.Contains(log.Lines.Skip(started), l => l.Text.Contains("planned switchover", StringComparison.Ordinal));
        await host.StopAsync();
        Assert.DoesNotContain(log.Lines.Skip(started), l => l.Text.Contains("InternalFailure", StringComparison.Ordinal) && l.Level >= LogLevel.Warning);
        // Ignores warnings about missing replicas. The number of replicas is checked every five seconds, and a replica may be reconnecting
        // at that moment.
        var loud = log.Lines.Skip(started).Where(l => l.Level >= LogLevel.Warning
            && !l.Text.Contains("replicas in sync", StringComparison.Ordinal));
        Assert.True(!loud.Any(), string.Join('\n', loud));
    }

    internal sealed class Listener : IEventHandler<Numbered>
    {
        public ConcurrentBag<int> Heard { get; } = [];

        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            Heard.Add(message.Number);
            return Task.CompletedTask;
        }
    }
}
