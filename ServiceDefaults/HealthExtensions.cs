using AspireRedis.Coordination;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Diagnostics.HealthChecks;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using OpenTelemetry;

namespace AspireRedis.ServiceDefaults;

internal static class HealthExtensions
{
    private const string ReadinessPath = "/health";
    private const string LivenessPath = "/alive";

    public static void AddDefaultHealthChecks(this IHostApplicationBuilder builder)
    {
        builder.Services.AddHealthChecks().LogChanges();
        builder.Services.AddSingleton<Draining>();
        builder.Services.AddHostedService(provider => provider.GetRequiredService<Draining>());
    }

    /// <summary>Orchestrators call these endpoints in every environment. The requests do not create spans or metrics.</summary>
    public static void MapProbes(this WebApplication app, string detailsPolicy)
    {
        var readiness = new HealthCheckOptions { ResponseWriter = (context, report) => WriteReportAsync(context, report, detailsPolicy) };
        var liveness = new HealthCheckOptions { Predicate = _ => false };
        app.UseWhen(IsProbe, probes => probes.Use(RunProbeAsync));
        app.MapHealthChecks(ReadinessPath, readiness).AllowAnonymous().DisableHttpMetrics();
        app.MapHealthChecks(LivenessPath, liveness).AllowAnonymous().DisableHttpMetrics();
    }

    public static bool IsProbe(HttpContext context) => context.Request.Path == ReadinessPath || context.Request.Path == LivenessPath;

    private static async Task RunProbeAsync(HttpContext context, RequestDelegate next)
    {
        using var _ = SuppressInstrumentationScope.Begin();
        var draining = context.RequestServices.GetRequiredService<Draining>();
        if (draining.IsStopping && context.Request.Path == ReadinessPath)
        {
            context.Response.StatusCode = StatusCodes.Status503ServiceUnavailable;
            return;
        }
        await next(context);
    }

    private static async Task WriteReportAsync(HttpContext context, HealthReport report, string detailsPolicy)
    {
        var services = context.RequestServices;
        var access = await services.GetRequiredService<IAuthorizationService>().AuthorizeAsync(context.User, detailsPolicy);
        var checks = access.Succeeded ? report.Entries.ToDictionary(entry => entry.Key, entry => Describe(entry.Value)) : null;

        // For a proxy that combines the health of several services without reading their reports.
        context.Response.Headers["Health-Status"] = $"{report.Status}";
        await context.Response.WriteAsJsonAsync(new { Status = $"{report.Status}", Checks = checks });
    }

    private static object Describe(HealthReportEntry check)
    {
        var data = check.Data.ToDictionary(item => item.Key, item => $"{item.Value}");
        return new { Status = $"{check.Status}", check.Description, Data = data };
    }
}
