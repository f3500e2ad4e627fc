using System.Diagnostics;
using System.Diagnostics.Metrics;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using OpenTelemetry.Metrics;
using OpenTelemetry.Trace;

namespace AspireRedis.Packages.Tests;

/// <summary>Tests the settings that every client integration of Aspire has.</summary>
public sealed class ClientSettingsTests
{
    [Theory]
    [InlineData("Unrelated", true, true, true)]
    [InlineData("DisableHealthChecks", false, true, true)]
    [InlineData("DisableTracing", true, false, true)]
    [InlineData("DisableMetrics", true, true, false)]
    public void Each_Disable_setting_turns_off_only_its_own_feature(
        string setting, bool hasChecks, bool hasTraces, bool hasMetrics)
    {
        using var host = Build(setting, configure: null);
        host.Services.GetRequiredService<TracerProvider>();
        host.Services.GetRequiredService<MeterProvider>();
        using var source = new ActivitySource(CoordinationDiagnostics.Name);
        using var meter = new Meter(CoordinationDiagnostics.Name);

        Assert.Equal(hasChecks, HasHealthChecks(host));
        Assert.Equal(hasTraces, source.HasListeners());
        Assert.Equal(hasMetrics, meter.CreateCounter<long>("probe").Enabled);
    }

    [Fact]
    public void Settings_callback_overrides_values_from_configuration()
    {
        using var host = Build("DisableHealthChecks", settings => settings.DisableHealthChecks = false);

        Assert.True(HasHealthChecks(host));
    }

    private static bool HasHealthChecks(IHost host)
        => host.Services.GetRequiredService<IOptions<HealthCheckServiceOptions>>().Value.Registrations.Count > 0;

    private static IHost Build(string setting, Action<RedisCoordinationSettings>? configure)
    {
        var builder = TestHost.CreateBuilder();
        builder.AddRedisCoordination(configureSettings: configure);

        // A source such as a vault may be added after the library.
        builder.Configuration.AddInMemoryCollection([new($"Redis:{setting}", "true")]);
        builder.Services.AddOpenTelemetry()
            .WithTracing()
            .WithMetrics(metrics => metrics.AddReader(new BaseExportingMetricReader(new DiscardingExporter())));
        return builder.Build();
    }

    private sealed class DiscardingExporter : OpenTelemetry.BaseExporter<Metric>
    {
        public override OpenTelemetry.ExportResult Export(in OpenTelemetry.Batch<Metric> batch) => OpenTelemetry.ExportResult.Success;
    }
}
