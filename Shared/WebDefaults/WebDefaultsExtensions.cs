using AspireRedis.Coordination;
using AspireRedis.Regions;
using Microsoft.AspNetCore.Http.Timeouts;

namespace AspireRedis.WebDefaults;

/// <summary>Sets up access control, request limits and error responses for the shop's services.</summary>
public static class WebDefaultsExtensions
{
    /// <summary>Adds access control, limits for requests, and problem details for all errors.</summary>
    public static void AddWebDefaults(this IHostApplicationBuilder builder)
    {
        builder.AddAccessControl();
        builder.AddProblemDetailsDefaults();
        builder.AddRequestLimits();
    }

    /// <summary>Adds <see cref="Pseudonyms"/>. The service then refuses to start without their secret.</summary>
    public static void AddPseudonyms(this IServiceCollection services)
    {
        services.AddOptions<PseudonymOptions>()
            .BindConfiguration("Pseudonyms")
            .ValidateDataAnnotations()
            .ValidateOnStart();
        services.AddSingleton<Pseudonyms>();
    }

    /// <summary>Adds the middleware for access control, timeouts and errors. Call it before you map any endpoint.</summary>
    public static void UseWebDefaults(this WebApplication app)
    {
        app.UseMiddleware<AuditLog>();
        app.UseProblemDetailsDefaults();
        app.Use(AcceptHead);
        app.UseRouting();
        app.Use(SetSecurityHeaders);
        app.Use(RefuseEndlessHead);
        app.UseRequestTimeouts();
        app.UseAccessControl();
        if (app.Services.GetService<RegionMonitor>() is { } region)
        {
            app.Use((context, next) => RefuseChangesInStandbyAsync(region, context, next));
        }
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
        var isChange = !context.Request.IsRead() && context.GetEndpoint()?.Metadata.GetMetadata<IHttpMethodMetadata>() is not null;
        if (isChange && await region.CurrentForWriteAsync(context.RequestAborted) is { IsStandby: true } state)
        {
            throw new RegionNotActiveException(state.Region, state.ActiveRegion, state.Epoch);
        }
        await next(context);
    }
}
