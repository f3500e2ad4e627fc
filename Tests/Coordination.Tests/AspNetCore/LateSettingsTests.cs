using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests a source of settings, such as a vault, that the application adds after <c>AddRedisCoordination</c>.</summary>
[Trait("Speed", "Fast")]
public sealed class LateSettingsTests
{
    [Theory]
    [InlineData("Redis:Unrelated", HealthStatus.Unhealthy)]
    [InlineData("Redis:StaysReadyWithoutRedis", HealthStatus.Degraded)]
    [InlineData("Redis:redis:StaysReadyWithoutRedis", HealthStatus.Degraded)]
    [InlineData("Redis:DisableHealthChecks", null)]
    public void Late_setting_applies_to_the_health_checks(string setting, HealthStatus? inOutage)
    {
        using var host = Build(setting, "true");

        var checks = host.Services.GetRequiredService<IOptions<HealthCheckServiceOptions>>().Value.Registrations;

        Assert.Equal(inOutage, checks.SingleOrDefault(check => check.Name == "redis-coordination")?.FailureStatus);
    }

    [Fact]
    public async Task Late_setting_with_an_invalid_value_stops_the_start()
    {
        using var host = Build("Redis:DisableTracing", "perhaps");

        var failure = await Assert.ThrowsAsync<InvalidOperationException>(() => host.StartAsync());

        Assert.Contains("Redis:DisableTracing", failure.Message, StringComparison.Ordinal);
    }

    private static IHost Build(string setting, string value)
    {
        var builder = TestHost.CreateBuilder();
        builder.AddRedisCoordination();
        builder.Services.UseInMemoryRedis(new InMemoryRedis(TimeProvider.System));
        builder.Configuration.AddInMemoryCollection([new(setting, value)]);
        return builder.Build();
    }
}
