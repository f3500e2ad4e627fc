using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Regions;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Diagnostics.HealthChecks;
using Microsoft.AspNetCore.Http.Timeouts;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using OpenTelemetry;

namespace AspireRedis.ServiceDefaults;

/// <summary>Adds the defaults that all of the shop's services share.</summary>
public static class ServiceDefaultsExtensions
{
    /// <summary>
    /// Adds telemetry, Aspire's Redis client, HTTP clients with retries, access control, limits for requests, and problem details for
    /// all errors. Also reads settings from the files in <c>/run/secrets</c>, such as <c>ConnectionStrings__redis</c>.
    /// </summary>
    public static void AddServiceDefaults(this IHostApplicationBuilder builder)
    {
        // Unlike environment variables, files can change while the service runs, for example to replace a password.
        builder.Configuration.AddKeyPerFile("/run/secrets", optional: true, reloadOnChange: true);
        builder.Services.TryAddSingleton(TimeProvider.System);
        builder.AddTelemetry();
        builder.AddHttpClientDefaults();
        builder.AddAccessControl();
        builder.AddProblemDetailsDefaults();
        builder.AddRequestLimits();
        builder.AddRedisClientDefaults();
        builder.AddRedisRegion();
        builder.Services.AddSingleton<Draining>();
        builder.Services.AddHostedService(provider => provider.GetRequiredService<Draining>());
        builder.Services.AddHealthChecks();
        // Anyone can request /health, so FailureLog logs the failed checks instead.
        builder.Logging.AddFilter("Microsoft.Extensions.Diagnostics.HealthChecks", LogLevel.None);
    }

    /// <summary>
    /// Adds the middleware for these defaults, and maps <c>/health</c> and <c>/alive</c>. Call this method before you map other endpoints.
    /// </summary>
    public static void UseServiceDefaults(this WebApplication app)
    {
        app.UseMiddleware<AuditLog>();
        app.UseProblemDetailsDefaults();
        app.Use(AcceptHead);
        app.UseRouting();
        app.Use(SetSecurityHeaders);
        app.Use(RefuseEndlessHead);
        app.UseRequestTimeouts();
        if (app.Services.GetService<RegionMonitor>() is { } region)
        {
            app.Use((context, next) => RefuseChangesInStandbyAsync(region, context, next));
        }
        app.UseAccessControl();
        app.MapProbes();
        app.MapMetrics();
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

    private static void AddRequestLimits(this IHostApplicationBuilder builder)
    {
        var timeout = builder.Configuration.GetValue("Requests:Timeout", TimeSpan.FromSeconds(60));
        var connections = builder.Configuration.GetValue("Requests:MaxConnections", 10_000);
        var isBehindProxy = builder.Configuration.GetValue<bool>("ForwardedHeaders_Enabled");
        builder.Services.AddRequestTimeouts(options => options.DefaultPolicy = new RequestTimeoutPolicy { Timeout = timeout });
        builder.Services.Configure<KestrelServerOptions>(options =>
        {
            options.Limits.MaxRequestBodySize = ProblemDetailsDefaults.MaxRequestBodySize;
            if (isBehindProxy)
            {
                // Behind a proxy, all connections come from the proxy's address, so the proxy itself must limit the connections of each
                // client.
                options.Limits.MaxConcurrentConnections = connections;
            }
            else
            {
                var shares = new AddressShares(connections);
                options.ConfigureEndpointDefaults(
                    endpoint => endpoint.Use(next => connection => LimitConnectionsAsync(shares, connection, next)));
            }
            options.Limits.RequestHeadersTimeout = TimeSpan.FromSeconds(10);
            // The largest body must arrive within 16 s.
            options.Limits.MinRequestBodyDataRate = new MinDataRate(bytesPerSecond: 4096, gracePeriod: TimeSpan.FromSeconds(5));
            // HttpClient closes idle connections after 60 s. If the server closed them first, a request could be lost.
            options.Limits.KeepAliveTimeout = TimeSpan.FromSeconds(90);
        });
        builder.Services.Configure<KestrelServerOptions>(builder.Configuration.GetSection("Kestrel"));
    }

    private static async Task LimitConnectionsAsync(AddressShares shares, ConnectionContext connection, ConnectionDelegate next)
    {
        using var place = shares.TryTake((connection.RemoteEndPoint as IPEndPoint)?.Address);
        if (place is null)
        {
            connection.Abort();
            return;
        }
        // Stores the slot, so that UseAccessControl can release it if the connection comes from one of the shop's services.
        connection.Features.Set(place);
        await next(connection);
    }

    /// <summary>Orchestrators call these endpoints in every environment. The requests do not create spans or metrics.</summary>
    private static void MapProbes(this WebApplication app)
    {
        var draining = app.Services.GetRequiredService<Draining>();
        app.UseWhen(IsProbe, probes => probes.Use(async (context, next) =>
        {
            using var _ = SuppressInstrumentationScope.Begin();
            if (draining.IsStopping && context.Request.Path == "/health")
            {
                context.Response.StatusCode = StatusCodes.Status503ServiceUnavailable;
                return;
            }
            await next(context);
        }));
        app.MapHealthChecks("/health", new HealthCheckOptions { ResponseWriter = WriteReportAsync }).AllowAnonymous().DisableHttpMetrics();
        app.MapHealthChecks("/alive", new HealthCheckOptions { Predicate = _ => false })
            .AllowAnonymous().DisableHttpMetrics();
    }

    /// <summary>Returns whether the request is a health probe. Orchestrators send these every few seconds.</summary>
    internal static bool IsProbe(HttpContext context) => context.Request.Path == "/health" || context.Request.Path == "/alive";

    /// <summary>Writes the overall status and, for operators and the metrics key, the result of each check.</summary>
    private static Task WriteReportAsync(HttpContext context, HealthReport report)
    {
        context.RequestServices.GetRequiredService<FailureLog>().LogFailedChecks(report);
        var maySeeChecks = context.User.Has(Permissions.Metrics) || context.User.Has(Permissions.Operator);
        return context.Response.WriteAsJsonAsync(new
        {
            Status = $"{report.Status}",
            Checks = !maySeeChecks ? null : report.Entries.ToDictionary(entry => entry.Key, entry => new
            {
                Status = $"{entry.Value.Status}", entry.Value.Description,
                Data = entry.Value.Data.ToDictionary(item => item.Key, item => $"{item.Value}"),
            }),
        });
    }

    /// <summary>Handles HEAD as GET, because <c>MapGet</c> does not accept it. Kestrel omits the body.</summary>
    private static Task AcceptHead(HttpContext context, RequestDelegate next)
    {
        if (HttpMethods.IsHead(context.Request.Method))
        {
            context.Request.Method = HttpMethods.Get;
            context.Items[HttpMethods.Head] = true;
        }
        return next(context);
    }

    /// <summary>Refuses HEAD for a live stream, whose endless response would block the next request on the connection.</summary>
    private static Task RefuseEndlessHead(HttpContext context, RequestDelegate next)
    {
        var isEndless = context.GetEndpoint()?.Metadata.GetMetadata<DisableRequestTimeoutAttribute>() is not null;
        if (isEndless && context.Items.ContainsKey(HttpMethods.Head))
        {
            return TypedResults.StatusCode(StatusCodes.Status405MethodNotAllowed).ExecuteAsync(context);
        }
        return next(context);
    }

    private static Task SetSecurityHeaders(HttpContext context, RequestDelegate next)
    {
        // Sets the headers when the response starts, because the exception handler would clear them.
        context.Response.OnStarting(() =>
        {
            var headers = context.Response.Headers;
            headers.XContentTypeOptions = "nosniff";
            headers["Referrer-Policy"] = "no-referrer";
            // Web pages set their own policy.
            if (headers.ContentSecurityPolicy.Count == 0
                && context.Response.ContentType?.StartsWith("text/html", StringComparison.Ordinal) != true)
            {
                headers.ContentSecurityPolicy = "default-src 'none'; frame-ancestors 'none'";
            }
            return Task.CompletedTask;
        });
        return next(context);
    }

    /// <summary>
    /// Rejects changes immediately. Otherwise, the request would fail only at its first write, after it has already called other services.
    /// </summary>
    private static async Task RefuseChangesInStandbyAsync(RegionMonitor region, HttpContext context, RequestDelegate next)
    {
        if (!context.Request.IsRead() && await region.CurrentForWriteAsync(context.RequestAborted) is { IsStandby: true } state)
        {
            throw new RegionNotActiveException(state.Region, state.ActiveRegion, state.Epoch);
        }
        await next(context);
    }
}
