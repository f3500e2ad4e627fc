using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Regions.Tests.WriteGuard;

/// <summary>Tests that a registered region guards the deployment's writes. Otherwise, a standby would accept writes.</summary>
public sealed class RegistrationTests
{
    [Fact]
    public async Task Manually_registered_region_monitor_is_used_to_check_writes()
    {
        await using var monitor = new RegionMonitor(RegionOptionsTests.Valid());
        await using var provider = Services().AddSingleton(monitor).AddRedisCoordinationCore().NamedAfterHost()
            .Services.BuildServiceProvider();

        Assert.Same(monitor.Guard, provider.GetRequiredService<RedisDeployment>().PrimaryOf("key").Guard);
    }

    [Fact]
    public async Task Region_monitor_registered_only_as_a_hosted_service_is_rejected()
    {
        await using var provider = Services().AddSingleton(RegionOptionsTests.Valid())
            .AddHostedService<RegionMonitor>().AddRedisCoordinationCore().NamedAfterHost().Services.BuildServiceProvider();

        var e = Assert.Throws<InvalidOperationException>(provider.GetRequiredService<RedisDeployment>);
        Assert.Contains("Register it as a singleton of its own type too.", e.Message, StringComparison.Ordinal);
    }

    private static IServiceCollection Services() => new ServiceCollection().AddLogging().AddSingleton<IConfiguration>(
        new ConfigurationBuilder().AddInMemoryCollection([new("ConnectionStrings:redis", "127.0.0.1:1")]).Build());
}
