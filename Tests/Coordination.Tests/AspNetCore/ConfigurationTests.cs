using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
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
            ("Consumer:mailers:MaxDeliveries", "5"), ("Consumer:sales:MaxDeliveries", "6"), ("Consumer:mailers:SkippedEvents:0", "audited"));

        Assert.Equal((3, 5, 7), (options.MaxConcurrency, options.MaxDeliveries, options.BatchSize));
        Assert.Equal(["audited"], options.SkippedEvents);
    }

    [Fact]
    public void Groups_with_the_same_name_in_two_deployments_have_their_own_options()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration["Consumer:other:mailers:BatchSize"] = "3";
        builder.AddRedisCoordination().AddHandler<Numbered, Mailer>("mailers", group => group.MaxDeliveries = 1);
        builder.AddRedisCoordination("other").AddHandler<Numbered, Mailer>("mailers", group => group.MaxDeliveries = 2);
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
        "group", () => new ServiceCollection().AddRedisCoordinationCore().AddHandler<Numbered, Mailer>(" "));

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

    private static T Read<T>(string name, params IEnumerable<(string Key, string? Value)> configuration)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddInMemoryCollection(configuration.Select(c => KeyValuePair.Create(c.Key, c.Value)));
        builder.AddRedisCoordination().AddHandler<Numbered, Mailer>(
            "mailers", group => (group.BatchSize, group.MaxDeliveries) = (7, 30));
        using var host = builder.Build();
        return host.Services.GetRequiredService<IOptionsMonitor<T>>().Get(name);
    }

    private sealed class Mailer : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
