using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Mvc.Abstractions;
using Microsoft.AspNetCore.Mvc.Infrastructure;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Converts the result of a final commit to a response, as ASP.NET Core would.</summary>
internal static class ResultRenderer
{
    /// <summary>
    /// Renders a result for the real request, but leaves the real response unchanged, because the commit can still
    /// fail.
    /// </summary>
    /// <exception cref="InvalidOperationException">The response cannot be stored.</exception>
    public static Task<StoredResponse> RenderAsync(object? result, HttpContext context, CancellationToken cancellationToken)
    {
        var copy = CopyContext(context);
        return new ResponseRecorder(copy).RecordAsync(() => ExecuteAsync(result, copy), cancellationToken);
    }

    /// <summary>Returns the status that a result states without being rendered; null if it states none.</summary>
    public static int? DeclaredStatusOf(object? result) => result switch
    {
        IStatusCodeHttpResult minimal => minimal.StatusCode,
        IStatusCodeActionResult action => action.StatusCode,
        INestedHttpResult union => DeclaredStatusOf(union.Result),
        _ => null,
    };

    /// <summary>Returns a context with the same request and a separate response.</summary>
    private static DefaultHttpContext CopyContext(HttpContext context)
    {
        var headers = context.Response.Headers.ToDictionary(StringComparer.OrdinalIgnoreCase);
        var response = new HttpResponseFeature
        {
            StatusCode = context.Response.StatusCode,
            Headers = new HeaderDictionary(headers),
        };

        var features = new FeatureCollection(context.Features);
        features.Set<IHttpResponseFeature>(response);
        features.Set<IResponseCookiesFeature>(new ResponseCookiesFeature(features));
        features.Set<IHttpRequestLifetimeFeature>(new HttpRequestLifetimeFeature());
        return new DefaultHttpContext(features) { RequestServices = context.RequestServices };
    }

    private static Task ExecuteAsync(object? result, HttpContext context)
    {
        if (result is IResult minimal)
        {
            return minimal.ExecuteAsync(context);
        }

        var action = context.GetEndpoint()?.Metadata.GetMetadata<ActionDescriptor>();
        if (action is not null || result is IActionResult)
        {
            var actionContext = new ActionContext(context, context.GetRouteData(), action ?? new ActionDescriptor());
            return ExecuteActionAsync(result, actionContext);
        }

        var response = result switch
        {
            null => Results.Text("null", "application/json; charset=utf-8"),
            string text => Results.Text(text),
            _ => Results.Json(result),
        };
        return response.ExecuteAsync(context);
    }

    private static Task ExecuteActionAsync(object? value, ActionContext context)
    {
        var result = value switch
        {
            IActionResult actionResult => actionResult,
            IConvertToActionResult convertible => convertible.Convert(),
            _ => new ObjectResult(value),
        };

        // [ApiController] adds problem details to a result such as Conflict().
        if (result is IClientErrorActionResult { StatusCode: >= 400 } error && MapsClientErrors(context))
        {
            var factory = context.HttpContext.RequestServices.GetRequiredService<IClientErrorFactory>();
            result = factory.GetClientError(context, error) ?? result;
        }

        if (result is ObjectResult content)
        {
            FindProducesAttribute(context.ActionDescriptor)?.SetContentTypes(content.ContentTypes);
        }

        return result.ExecuteResultAsync(context);
    }

    private static bool MapsClientErrors(ActionContext context)
    {
        if (!context.ActionDescriptor.EndpointMetadata.OfType<IApiBehaviorMetadata>().Any())
        {
            return false;
        }

        var options = context.HttpContext.RequestServices.GetRequiredService<IOptions<ApiBehaviorOptions>>();
        return !options.Value.SuppressMapClientErrors;
    }

    private static ProducesAttribute? FindProducesAttribute(ActionDescriptor action)
    {
        if (action.EndpointMetadata.OfType<ProducesAttribute>().LastOrDefault() is { } attribute)
        {
            return attribute;
        }

        return action.FilterDescriptors
            .Select(descriptor => descriptor.Filter)
            .OfType<ProducesAttribute>()
            .LastOrDefault();
    }
}
