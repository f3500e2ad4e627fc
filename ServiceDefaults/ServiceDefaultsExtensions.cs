using AspireRedis.Regions;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace AspireRedis.ServiceDefaults;

/// <summary>Adds Aspire's service defaults. The shop's rules for incoming requests are in the project WebDefaults.</summary>
public static class ServiceDefaultsExtensions
{
    /// <summary>
    /// Adds telemetry, health checks, service discovery, resilient HTTP clients and the connection to Redis. Also reads settings from
    /// the files in <c>/run/secrets</c>, such as <c>ConnectionStrings__redis</c>.
    /// </summary>
    public static void AddServiceDefaults(this IHostApplicationBuilder builder)
    {
        // Unlike environment variables, files can change while the service runs, for example to replace a password.
        builder.Configuration.AddKeyPerFile("/run/secrets", optional: true, reloadOnChange: true);
        builder.Services.TryAddSingleton(TimeProvider.System);

        builder.ConfigureOpenTelemetry();
        builder.AddDefaultHealthChecks();
        builder.Services.AddServiceDiscovery();
        builder.AddHttpClientDefaults();
        builder.AddRedisClientDefaults();
        builder.AddRedisRegion();
    }

    /// <summary>Maps <c>/health</c> and <c>/alive</c>, and also <c>/metrics</c> if <c>Metrics:Endpoint</c> is true.</summary>
    /// <param name="app">The application.</param>
    /// <param name="policy">The authorization policy for the metrics, and for the details of the health.</param>
    public static void MapDefaultEndpoints(this WebApplication app, string policy)
    {
        app.MapProbes(policy);
        app.MapMetrics(policy);
    }

    /// <summary>Runs the service until it gets SIGTERM, even if this happens before it has started.</summary>
    public static void RunService(this WebApplication app)
    {
        var stopping = app.Lifetime.ApplicationStopping;
        try
        {
            app.Run();
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // The signal cancelled the start.
        }
    }
}
