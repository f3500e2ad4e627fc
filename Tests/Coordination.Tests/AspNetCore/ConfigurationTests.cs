using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using AspireRedis.Testing;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination.Tests.AspNetCore;

[Trait("Speed", "Fast")]
public sealed class ConfigurationTests
{
    [Fact]
    public void Settings_of_one_consumer_group_override_the_settings_for_all_groups()
    {
        var options = Read<ConsumerGroupOptions>("mailers", ("Consumer:MaxConcurrency", "3"), ("Consumer:MaxDeliveries", "4"),
            ("Consumer:mailers:MaxDeliveries", "5"), ("Consumer:sales:MaxDeliveries", "6"));

        Assert.Equal((3, 5, 7), (options.MaxConcurrency, options.MaxDeliveries, options.BatchSize));
    }

    [Fact]
    public void Groups_with_the_same_name_in_two_deployments_have_their_own_options()
    {
        var builder = TestHost.CreateBuilder();
        builder.Configuration["Consumer:other:mailers:BatchSize"] = "3";
        builder.AddRedisCoordination().NamedAfterHost().AddHandler<Numbered, Mailer>("mailers", group => group.MaxDeliveries = 1);
        builder.AddRedisCoordination("other").NamedAfterHost().AddHandler<Numbered, Mailer>("mailers", group => group.MaxDeliveries = 2);
        using var host = builder.Build();

        var options = host.Services.GetRequiredService<IOptionsMonitor<ConsumerGroupOptions>>();

        Assert.Equal((1, 100), (options.Get("mailers").MaxDeliveries, options.Get("mailers").BatchSize));
        Assert.Equal((2, 3), (options.Get("other:mailers").MaxDeliveries, options.Get("other:mailers").BatchSize));
    }

    [Fact]
    public void Options_keep_their_defaults_when_nothing_is_configured()
    {
        var options = Read<ConsumerGroupOptions>("mailers");

        Assert.Equal(30, options.MaxDeliveries);
    }

    [Fact]
    public void Group_without_a_name_is_rejected() => Assert.Throws<ArgumentException>(
        "group", () => new ServiceCollection().AddRedisCoordinationCore().NamedAfterHost().AddHandler<Numbered, Mailer>(" "));

    [Fact]
    public void Error_names_a_setting_whose_value_cannot_be_converted()
    {
        var e = Assert.Throws<InvalidOperationException>(() => Read<ConsumerGroupOptions>("mailers", ("Consumer:mailers:MinIdle", "soon")));

        Assert.Contains("Consumer:mailers:MinIdle", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Retention_is_a_week_unless_it_is_configured()
    {
        Assert.Equal(TimeSpan.FromDays(7), Read<RedisCoordinationOptions>("redis").StreamRetentionPeriod);
        Assert.Equal(TimeSpan.FromDays(30),
            Read<RedisCoordinationOptions>("redis", ("Redis:StreamRetentionPeriod", "30.00:00:00")).StreamRetentionPeriod);
    }

    [Theory]
    [InlineData("RateLimits:rent:Period", "ReplenishmentPeriod")]
    [InlineData("Consumer:mailers:Concurrency", "MaxConcurrency")]
    [InlineData("Consumer:mailers:StartAt", "MaxDeliveries")]
    [InlineData("Consumer:archive:mailers:Concurrency", "MaxConcurrency")]
    [InlineData("Consumer:Health:MaxSilence", "MaxPendingAge")]
    [InlineData("Redis:DurableWriter:Timeout", "AcknowledgeTimeout")]
    [InlineData("Redis:Health:RequireAof", "RequireAppendOnlyFile")]
    [InlineData("Redis:archive:DurableWriter:Timeout", "AcknowledgeTimeout")]
    [InlineData("Redis:archive:Health:RequireAof", "RequireAppendOnlyFile")]
    public async Task Unknown_setting_stops_the_start_and_the_error_lists_the_known_ones(string key, string hint)
    {
        var error = await Assert.ThrowsAnyAsync<Exception>(() => StartWithAsync(key));

        Assert.Contains($"'{key}'", error.Message, StringComparison.Ordinal);
        Assert.Contains(hint, error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("Consumer:MAILERS:maxconcurrency")]
    [InlineData("Consumer:group-of-another-service:Anything")]
    [InlineData("Consumer:Anything")]
    [InlineData("Redis:Anything")]
    [InlineData("Redis:archive:Anything")]
    [InlineData("Consumer:Health:MaxLag")]
    [InlineData("Consumer:health:MaxConcurrency")]
    [InlineData("Consumer:archive:mailers:MaxConcurrency")]
    public async Task Known_setting_or_a_key_in_another_section_lets_the_host_start(string key)
        => Assert.Null(await Record.ExceptionAsync(() => StartWithAsync(key, "health", "archive")));

    [Fact]
    public void Section_of_a_deployment_overrides_the_common_settings_only_for_that_deployment()
    {
        var builder = TestHost.CreateBuilder();
        builder.Configuration["Redis:StreamRetentionPeriod"] = "2.00:00:00";
        builder.Configuration["Redis:DurableWriter:Replicas"] = "2";
        builder.Configuration["Redis:redis:DurableWriter:AcknowledgeTimeout"] = "00:00:03";
        builder.Configuration["Redis:archive:StreamRetentionPeriod"] = "30.00:00:00";
        builder.Configuration["Redis:archive:Durability"] = "Replica";
        builder.Configuration["Redis:archive:DisableHealthChecks"] = "true";
        builder.Configuration["Redis:archive:DurableWriter:AcknowledgeTimeout"] = "00:00:09";
        builder.Configuration["Redis:archive:Health:RequireAppendOnlyFile"] = "false";
        builder.AddRedisCoordination().NamedAfterHost();
        builder.AddRedisCoordination("archive").NamedAfterHost();
        using var host = builder.Build();

        Assert.Equal("2 days, durability , 2 replicas within 3 s, append-only file True", Describe("redis"));
        Assert.Equal("30 days, durability Replica, 2 replicas within 9 s, append-only file False", Describe("archive"));
        var checks = host.Services.GetRequiredService<IOptions<HealthCheckServiceOptions>>().Value.Registrations;
        Assert.Contains(checks, check => check.Name == "redis-coordination");
        Assert.DoesNotContain(checks, check => check.Name == "redis-coordination:archive");

        string Describe(string name)
        {
            var id = builder.Services.IdOf(name);
            var options = host.Services.GetRequiredService<IOptionsMonitor<RedisCoordinationOptions>>().Get(name);
            var writer = id.OptionsIn<DurableWriterOptions>(host.Services).Value;
            var health = id.OptionsIn<ServerHealthOptions>(host.Services).Value;
            return $"{options.StreamRetentionPeriod.Days} days, durability {options.Durability}, {writer.Replicas} replicas "
                + $"within {writer.AcknowledgeTimeout.Seconds} s, append-only file {health.RequireAppendOnlyFile}";
        }
    }

    /// <summary>Starts and stops a host with two deployments, each of which has the group <c>mailers</c>.</summary>
    private static async Task StartWithAsync(string key, params string[] furtherGroups)
    {
        var builder = TestHost.CreateBuilder();
        builder.Configuration[key] = "5";
        var first = builder.AddRedisCoordination().NamedAfterHost();
        foreach (var group in furtherGroups.Append("mailers"))
        {
            first.AddHandler<Numbered, Mailer>(group);
        }

        builder.AddRedisCoordination("archive").NamedAfterHost().AddHandler<Numbered, Mailer>("mailers");
        builder.AddRedisRateLimits();
        builder.Services.UseInMemoryRedis();
        using var host = await TestHost.BuildAndStartAsync(builder);
        await host.StopAsync();
    }

    private static T Read<T>(string name, params IEnumerable<(string Key, string? Value)> configuration)
    {
        var builder = TestHost.CreateBuilder();
        builder.Configuration.AddInMemoryCollection(configuration.Select(c => KeyValuePair.Create(c.Key, c.Value)));
        builder.AddRedisCoordination().NamedAfterHost().AddHandler<Numbered, Mailer>(
            "mailers", group => (group.BatchSize, group.MaxDeliveries) = (7, 30));
        using var host = builder.Build();
        return host.Services.GetRequiredService<IOptionsMonitor<T>>().Get(name);
    }

    private sealed class Mailer : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
