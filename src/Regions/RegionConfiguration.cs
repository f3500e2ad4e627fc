using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using OpenTelemetry.Metrics;
using OpenTelemetry.Trace;

namespace AspireRedis.Regions;

/// <summary>Provides extension methods that add a region to a host from its configuration.</summary>
public static class RegionConfiguration
{
    /// <summary>The name of the configuration section: <c>Regions</c>. An AppHost with regions provides these settings.</summary>
    private const string Section = "Regions";

    private const string Link = "Link";

    /// <summary>
    /// Binds the options to the section <c>Regions</c>. The names of the settings are the property names, and the regions are in
    /// <c>Regions:Regions:0</c> and <c>Regions:Regions:1</c>. <see cref="RegionDefinition.Links"/> is a single value, because its keys
    /// contain colons: <c>Regions:Regions:0:Link</c> is <c>10.0.0.1:6379=link.example:7001,...</c>.
    /// </summary>
    /// <param name="options">The options to set.</param>
    /// <param name="configuration">The configuration of the host.</param>
    /// <exception cref="InvalidOperationException">A key is unknown, or a value has the wrong form.</exception>
    internal static void Bind(this RegionOptions options, IConfiguration configuration)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(configuration);
        ThrowIfKeyIsUnknown(configuration);
        KnownSettings.Bind(configuration, Section, options, nameof(RegionOptions.Regions));
        foreach (var settings in configuration.GetSection(Section).GetSection(nameof(RegionOptions.Regions)).GetChildren())
        {
            options.Regions.Add(ReadRegion(configuration, settings));
        }
    }

    /// <summary>
    /// Adds this instance to the region in <c>Regions:Name</c>, and adds the health check <c>region</c>. While that region is a standby,
    /// Redis rejects the writes of this instance, and its consumer groups read nothing. Does nothing if the
    /// setting is missing. Call this method before <c>AddRedisCoordination</c>.
    /// </summary>
    /// <typeparam name="TBuilder">The type of the host builder.</typeparam>
    /// <param name="builder">The host builder.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="InvalidOperationException">The section <c>Regions</c> has an unknown key.</exception>
    public static TBuilder AddRedisRegion<TBuilder>(this TBuilder builder)
        where TBuilder : IHostApplicationBuilder
    {
        ArgumentNullException.ThrowIfNull(builder);

        // With a misspelled Name, the service would otherwise write without asking which region is active.
        ThrowIfKeyIsUnknown(builder.Configuration);
        if (builder.Configuration.HasRegion())
        {
            AddMonitor(builder);
            builder.Services.AddHealthChecks().AddCheck<RegionHealthCheck>("region", tags: ["ready"]);
        }

        return builder;
    }

    /// <summary>
    /// Runs an agent in this host for the region in <c>Regions:Name</c>. The section <c>Regions</c> must also
    /// define both regions and the witnesses. Adds the health check <c>region-agent</c>, and adds the library's traces and metrics to
    /// OpenTelemetry.
    /// </summary>
    /// <typeparam name="TBuilder">The type of the host builder.</typeparam>
    /// <param name="builder">The host builder.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="InvalidOperationException"><c>Regions:Name</c> is not set.</exception>
    public static TBuilder AddRedisRegionAgent<TBuilder>(this TBuilder builder)
        where TBuilder : IHostApplicationBuilder
    {
        ArgumentNullException.ThrowIfNull(builder);
        if (!builder.Configuration.HasRegion())
        {
            throw new InvalidOperationException(
                $"No region is configured: set {Section}:Name, both regions and the witnesses.");
        }

        AddMonitor(builder);
        builder.Services.AddBackgroundWork(provider => provider.GetRequiredService<RegionAgent>());
        builder.Services
            .AddSingleton<RegionAgent>()
            .ConfigureOpenTelemetryTracerProvider(tracing => tracing.AddSource(CoordinationDiagnostics.Name))
            .ConfigureOpenTelemetryMeterProvider(metrics => metrics.AddMeter(CoordinationDiagnostics.Name))
            .AddHealthChecks()
            .AddCheck<RegionAgentHealthCheck>("region-agent", HealthStatus.Degraded, ["ready"]);
        return builder;
    }

    private static void ThrowIfKeyIsUnknown(IConfiguration configuration)
        => KnownSettings.ThrowIfUnknown(configuration.GetSection(Section), typeof(RegionOptions), nameof(RegionOptions.Regions));

    private static RegionDefinition ReadRegion(IConfiguration configuration, IConfigurationSection settings)
    {
        var region = new RegionDefinition();
        KnownSettings.ThrowIfUnknown(settings, typeof(RegionDefinition), Link);
        KnownSettings.Bind(configuration, settings.Path, region, Link);
        region.Parsed = connection => RedisConnectionString.FollowCredentials(
            configuration,
            () => settings[nameof(RegionDefinition.ConnectionString)],
            connection);

        var links = (string)SettingValue.Read(configuration, settings.GetSection(Link), typeof(string), defaultValue: "")!;
        foreach (var entry in RegionDefinition.SplitList(links))
        {
            if (entry.Split('=', StringSplitOptions.TrimEntries) is not [var node, { Length: > 0 } link])
            {
                throw new InvalidOperationException($"The link '{entry}' of region '{region.Name}' is not NODE=LINK.");
            }

            region.Links[node] = link;
        }

        return region;
    }

    private static bool HasRegion(this IConfiguration configuration)
        => !string.IsNullOrWhiteSpace(configuration[$"{Section}:Name"]);

    private static void AddMonitor(IHostApplicationBuilder builder)
    {
        builder.Services.TryAddSingleton(TimeProvider.System);
        builder.Services.TryAddSingleton(_ =>
        {
            var options = new RegionOptions();
            options.Bind(builder.Configuration);
            return options;
        });
        builder.Services.TryAddSingleton<RegionMonitor>();
        builder.Services.AddBackgroundWork(provider => provider.GetRequiredService<RegionMonitor>());
    }
}
