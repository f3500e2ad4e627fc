using System.Diagnostics;
using OpenTelemetry;
using OpenTelemetry.Metrics;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;

namespace AspireRedis.ServiceDefaults;

internal static class TelemetryExtensions
{
    private const string MetricsEndpoint = "Metrics:Endpoint";

    /// <summary>Adds traces, metrics and logs.</summary>
    public static void ConfigureOpenTelemetry(this IHostApplicationBuilder builder)
    {
        builder.Services.AddSingleton<DistributedContextPropagator, PropagatorWithoutBaggage>();
        builder.Services.ConfigureOpenTelemetryTracerProvider(tracing => tracing
            .AddAspNetCoreInstrumentation(options =>
            {
                options.Filter = IsWorthATrace;
                options.EnrichWithHttpResponse = (span, _) => RemoveVisitorAddress(span);
            })
            .AddSource("System.Net.Http")
            .AddProcessor(new Refusals())
            .AddProcessor(new LiveUpdates()));
        builder.Services.ConfigureOpenTelemetryMeterProvider(metrics => metrics.AddMeter(
            "Microsoft.AspNetCore.Hosting", "Microsoft.AspNetCore.Server.Kestrel", "Microsoft.AspNetCore.RateLimiting", "System.Net.Http",
            "System.Runtime", "Polly"));
        if (builder.Configuration.GetValue<bool>(MetricsEndpoint))
        {
            builder.Services.AddOpenTelemetry().WithMetrics(metrics => metrics.AddPrometheusExporter());
        }
        if (!builder.HasCollector())
        {
            // Without a collector, telemetry would be useless, but would still increase the CPU time per order by a third.
            return;
        }
        builder.Logging.AddOpenTelemetry(logging =>
        {
            logging.IncludeFormattedMessage = true;
            logging.IncludeScopes = true;
        });
        var telemetry = builder.Services.AddOpenTelemetry().WithTracing().WithMetrics().UseOtlpExporter();
        // AddService would override the environment variable.
        if (string.IsNullOrEmpty(builder.Configuration["OTEL_SERVICE_NAME"]))
        {
            telemetry.ConfigureResource(resource => resource.AddService(builder.Environment.ApplicationName));
        }
    }

    public static bool HasCollector(this IHostApplicationBuilder builder)
        => !string.IsNullOrEmpty(builder.Configuration["OTEL_EXPORTER_OTLP_ENDPOINT"]);

    /// <summary>Maps <c>/metrics</c> for Prometheus if <c>Metrics:Endpoint</c> is true.</summary>
    public static void MapMetrics(this WebApplication app, string policy)
    {
        if (app.Configuration.GetValue<bool>(MetricsEndpoint))
        {
            app.MapPrometheusScrapingEndpoint().RequireAuthorization(policy).DisableHttpMetrics();
        }
    }

    // ASP.NET Core adds the visitor's IP address to the span of each request. It is personal data.
    private static void RemoveVisitorAddress(Activity span)
        => span.SetTag("client.address", null).SetTag("network.peer.address", null).SetTag("network.peer.port", null);

    // Skip health probes, static files and live streams, because their traces would make the order traces hard to find.
    // A SKU may contain a dot.
    private static bool IsWorthATrace(HttpContext context)
    {
        var request = context.Request;
        var path = request.Path.Value ?? "/";
        if (HealthExtensions.IsProbe(context) || path.EndsWith("stream", StringComparison.Ordinal))
        {
            return false;
        }
        if (HttpMethods.IsGet(request.Method) && request.Path.StartsWithSegments("/operations"))
        {
            return false;
        }
        var isFile = path == "/" || Path.HasExtension(path);
        return !isFile || path.LastIndexOf('/') > 0;
    }

    /// <summary>Drops the spans of channel messages, which only refresh browsers. An order would have up to eight of them.</summary>
    private sealed class LiveUpdates : BaseProcessor<Activity>
    {
        public override void OnEnd(Activity data)
        {
            if (data.GetTagItem("messaging.destination.name") is "order-changed" or "product-changed")
            {
                data.ActivityTraceFlags = ActivityTraceFlags.None;
            }
        }
    }

    /// <summary>
    /// .NET marks every 4xx response of another service as an error, but "sold out" and "unknown SKU" are normal answers.
    /// </summary>
    private sealed class Refusals : BaseProcessor<Activity>
    {
        public override void OnEnd(Activity data)
        {
            if (data.Kind == ActivityKind.Client && data.GetTagItem("http.response.status_code") is 404 or 409)
            {
                data.SetStatus(ActivityStatusCode.Unset).SetTag("error.type", null);
            }
        }
    }
}
