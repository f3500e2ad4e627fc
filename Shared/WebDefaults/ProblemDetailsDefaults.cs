using System.ComponentModel.DataAnnotations;
using System.Diagnostics;
using System.Globalization;
using System.Net.Http.Headers;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using AspireRedis.Regions;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Http.Metadata;
using Polly;

namespace AspireRedis.WebDefaults;

/// <summary>Adds problem details (RFC 9457) to every error response, to explain to the caller what to do.</summary>
internal static class ProblemDetailsDefaults
{
    internal const int MaxRequestBodySize = 64 * 1024;

    internal static void AddProblemDetailsDefaults(this IHostApplicationBuilder builder)
    {
        builder.Services.AddSingleton<FailureLog>();
        builder.Services.AddSingleton<RetryAfterSchedule>();
        builder.Services.AddProblemDetails(options => options.CustomizeProblemDetails = Customize);
        builder.Services.AddExceptionHandler<RedisExceptionHandler>();
        // Without this, the response to a request with invalid parameters would be status 400 without an explanation.
        builder.Services.Configure<RouteHandlerOptions>(options => options.ThrowOnBadRequest = true);
        builder.Services.ConfigureHttpJsonOptions(options =>
        {
            // Rejects unknown and duplicate properties and quoted numbers, so that callers are notified of mistakes such as a misspelt
            // name.
            options.SerializerOptions.UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow;
            options.SerializerOptions.AllowDuplicateProperties = false;
            options.SerializerOptions.NumberHandling = JsonNumberHandling.Strict;
        });
    }

    internal static void UseProblemDetailsDefaults(this WebApplication app)
    {
        app.UseExceptionHandler(new ExceptionHandlerOptions
        {
            StatusCodeSelector = StatusOf,
            SuppressDiagnosticsCallback = ReplaceDiagnostics,
        });
        app.Use(IgnoreLostCallerAsync);
        app.UseStatusCodePages();
        app.Use(RequireUtf8);
        app.Use(RefuseRepeatedParameters);
    }

    /// <summary>Returns an explanation if the same request may succeed later; otherwise, null.</summary>
    /// <remarks><see cref="RedisExceptionHandler"/> explains the failures of Redis.</remarks>
    private static string? ExplainUnavailability(Exception exception) => exception switch
    {
        HttpRequestException or HttpIOException or SocketException or ExecutionRejectedException
            or IOException { InnerException: SocketException }
            or OperationCanceledException { InnerException: TimeoutException }
            or OperationCanceledException { CancellationToken.CanBeCanceled: false }
            => "Another service did not respond. The outcome is unknown. Try again.",
        TimeoutException => "The request took too long. The outcome is unknown. Try again.",
        _ => null,
    };

    // The exception handler ignores these exceptions only if RequestAborted is cancelled, which Kestrel does a moment later.
    private static async Task IgnoreLostCallerAsync(HttpContext context, RequestDelegate next)
    {
        try
        {
            await next(context);
        }
        catch (Exception e) when (IsLostCaller(e) || IsLostCaller(e.InnerException))
        {
            if (!context.Response.HasStarted)
            {
                context.Response.StatusCode = StatusCodes.Status499ClientClosedRequest;
            }
            context.Abort();
        }

        // Only Kestrel throws these exceptions. The connections to other services and to Redis fail with others.
        static bool IsLostCaller(Exception? e) => e is ConnectionResetException or ConnectionAbortedException;
    }

    // Only status 500 indicates a bug, which needs a stack trace in the log.
    private static bool ReplaceDiagnostics(ExceptionHandlerSuppressDiagnosticsContext context)
    {
        var http = context.HttpContext;
        if (http.Response.StatusCode == StatusCodes.Status500InternalServerError)
        {
            Activity.Current?.SetTag("error.type", context.Exception.GetType().FullName);
            http.RequestServices.GetRequiredService<FailureLog>().LogBug(http.Request, context.Exception);
        }
        return true;
    }

    // Without this, ASP.NET Core would return status 500 for a request with a quoted or unknown charset.
    private static Task RequireUtf8(HttpContext context, RequestDelegate next)
    {
        var request = context.Request;
        request.ContentType = request.ContentType?.Replace("\"", "", StringComparison.Ordinal);
        var charset = request.GetTypedHeaders().ContentType?.Charset.Value;
        if (charset is null || charset.Equals("utf-8", StringComparison.OrdinalIgnoreCase))
        {
            return next(context);
        }
        return TypedResults.Problem(statusCode: StatusCodes.Status415UnsupportedMediaType).ExecuteAsync(context);
    }

    // Without this, ASP.NET Core would join repeated parameters: 'userId=88&userId=99' would be the customer '88,99'.
    private static Task RefuseRepeatedParameters(HttpContext context, RequestDelegate next)
    {
        foreach (var (name, values) in context.Request.Query)
        {
            if (values.Count > 1)
            {
                var errors = new Dictionary<string, string[]> { [name] = ["This parameter may appear only once."] };
                return TypedResults.ValidationProblem(errors).ExecuteAsync(context);
            }
        }
        return next(context);
    }

    private static int StatusOf(Exception exception) => exception switch
    {
        BadHttpRequestException bad => bad.StatusCode,
        DurabilityNotSupportedException { Durability: Durability.Region } => StatusCodes.Status422UnprocessableEntity,
        ValidationException or ArgumentException { ParamName: "cursor" } => StatusCodes.Status400BadRequest,
        _ when ExplainUnavailability(exception) is not null => StatusCodes.Status503ServiceUnavailable,
        _ => StatusCodes.Status500InternalServerError,
    };

    private static void Customize(ProblemDetailsContext context)
    {
        var http = context.HttpContext;
        var problem = context.ProblemDetails;
        problem.Extensions["traceId"] = Activity.Current?.TraceId.ToString() ?? http.TraceIdentifier;
        problem.Detail ??= problem.Status switch
        {
            StatusCodes.Status400BadRequest when context.Exception is BadHttpRequestException bad => Explain(bad, context),
            StatusCodes.Status400BadRequest when context.Exception is ArgumentException => "'cursor' must be 'next' from another page.",
            StatusCodes.Status400BadRequest => context.Exception?.Message,
            StatusCodes.Status401Unauthorized => "Send a valid key or token as 'Authorization: Bearer ...'.",
            StatusCodes.Status403Forbidden => "You are signed in but not allowed to do this.",
            StatusCodes.Status413PayloadTooLarge => $"A request body may have at most {MaxRequestBodySize} bytes.",
            StatusCodes.Status415UnsupportedMediaType => "The request body must be JSON in UTF-8, and its Content-Type application/json.",
            StatusCodes.Status422UnprocessableEntity => "This shop has no standby region. Omit the header Durability.",
            StatusCodes.Status500InternalServerError
                => "An internal error occurred. To find the reason, search the service's log for this trace id.",
            StatusCodes.Status504GatewayTimeout => ExplainUnavailability(new TimeoutException()),
            _ => context.Exception is { } exception ? ExplainUnavailability(exception) : null,
        };
        if (problem.Status == StatusCodes.Status503ServiceUnavailable)
        {
            CustomizeUnavailability(context);
        }
        if (problem is HttpValidationProblemDetails validation)
        {
            // 'Lines[0].Sku' is 'lines[0].sku' in the request.
            validation.Errors = validation.Errors.ToDictionary(
                error => string.Join('.', error.Key.Split('.').Select(JsonNamingPolicy.CamelCase.ConvertName)), error => error.Value);
        }
    }

    private static void CustomizeUnavailability(ProblemDetailsContext context)
    {
        var http = context.HttpContext;
        var exception = context.Exception;
        var extensions = context.ProblemDetails.Extensions;

        // A request that is under way during a switch of regions can fail in many ways. Its retry must go to the other region too.
        var refusal = exception as RegionNotActiveException ?? exception?.InnerException as RegionNotActiveException;
        var region = http.RequestServices.GetService<RegionMonitor>()?.Current;
        if (refusal is not null)
        {
            extensions["activeRegion"] = refusal.ActiveRegion;
            extensions["epoch"] = refusal.Epoch;
        }
        else if (region is { IsReached: true, IsActive: false })
        {
            extensions["activeRegion"] = region.ActiveRegion;
            extensions["epoch"] = region.Epoch;
        }

        if (extensions.ContainsKey("activeRegion"))
        {
            http.Response.Headers.RetryAfter = "1";
        }
        else if (http.Response.Headers.RetryAfter.Count == 0)
        {
            SetRetryAfter(http, exception);
        }

        if (exception is not (null or RegionNotActiveException))
        {
            http.RequestServices.GetRequiredService<FailureLog>().LogOutage(http.Request, exception);
        }
    }

    private static void SetRetryAfter(HttpContext http, Exception? exception)
    {
        if (exception is null)
        {
            // The endpoint has refused only this request, for example because the queue of its product is full.
            http.Response.Headers.RetryAfter = "1";
        }
        else if (exception is ServiceUnavailableException { RetryAfter: { } delay })
        {
            http.Response.Headers.RetryAfter = new RetryConditionHeaderValue(delay).ToString();
        }
        else
        {
            http.RequestServices.GetRequiredService<RetryAfterSchedule>().SetHeader(http.Response);
        }
    }

    /// <summary>Describes the invalid part of the request, because the exception's message would contain internal type names.</summary>
    private static string Explain(BadHttpRequestException exception, ProblemDetailsContext context)
    {
        if (exception.InnerException is JsonException json)
        {
            return $"The JSON body is not valid at {json.Path ?? "$"}.";
        }

        var endpoint = context.AdditionalMetadata ?? EndpointMetadataCollection.Empty;
        foreach (var parameter in endpoint.GetOrderedMetadata<IParameterBindingMetadata>())
        {
            if (IsInvalidQueryParameter(parameter, context.HttpContext))
            {
                return $"The value of '{parameter.Name}' is not valid.";
            }
        }

        var needsBody = endpoint.GetMetadata<IAcceptsMetadata>() is not null;
        return needsBody ? "A JSON body is required." : "The request is not valid.";
    }

    private static bool IsInvalidQueryParameter(IParameterBindingMetadata parameter, HttpContext http)
    {
        var route = http.Features.Get<IExceptionHandlerFeature>()?.RouteValues ?? [];
        if (!parameter.HasTryParse || route.ContainsKey(parameter.Name))
        {
            return false;
        }

        if (!http.Request.Query.TryGetValue(parameter.Name, out var value))
        {
            return !parameter.IsOptional;
        }

        var isNumber = parameter.ParameterInfo.ParameterType == typeof(int);
        return isNumber && !int.TryParse(value, CultureInfo.InvariantCulture, out _);
    }
}
