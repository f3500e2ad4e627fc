using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Mvc.Abstractions;
using Microsoft.AspNetCore.Mvc.Infrastructure;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Primitives;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Converts the result of a final commit to a response, as ASP.NET Core would.</summary>
internal static class ResultRenderer
{
    /// <summary>Renders a result for the real request, but leaves the real response unchanged, because the commit can still fail.</summary>
    /// <exception cref="InvalidOperationException">The response cannot be stored.</exception>
    public static async Task<StoredResponse> RenderAsync(
        object? result, HttpContext context, Dictionary<string, StringValues> inherited, CancellationToken cancellationToken)
    {
        var features = new FeatureCollection(context.Features);
        features.Set<IHttpResponseFeature>(new HttpResponseFeature
        {
            StatusCode = context.Response.StatusCode,
            Headers = new HeaderDictionary(context.Response.Headers.ToDictionary(StringComparer.OrdinalIgnoreCase)),
        });
        features.Set<IResponseCookiesFeature>(new ResponseCookiesFeature(features));
        features.Set<IHttpRequestLifetimeFeature>(new HttpRequestLifetimeFeature { RequestAborted = cancellationToken });
        var copy = new DefaultHttpContext(features) { RequestServices = context.RequestServices };

        using var recorder = new ResponseRecorder(copy, () => throw new InvalidOperationException(
            "The response of a final commit must be stored, so it cannot be a stream of events or larger than 1 MB. Nothing was "
            + "committed. Return a link to the content instead."));
        var body = await recorder.RecordAsync(_ => ExecuteAsync(result, copy)).ConfigureAwait(false);
        StoredResponse.ThrowIfInvalid(copy.Response, body);
        return StoredResponse.Of(copy.Response, inherited, body);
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
            return ExecuteActionAsync(result, new ActionContext(context, context.GetRouteData(), action ?? new()));
        }
        if (result is null)
        {
            return Results.Text("null", "application/json; charset=utf-8").ExecuteAsync(context);
        }
        return result is string text ? Results.Text(text).ExecuteAsync(context) : Results.Json(result).ExecuteAsync(context);
    }

    private static Task ExecuteActionAsync(object? value, ActionContext context)
    {
        var result = value switch
        {
            IActionResult own => own,
            IConvertToActionResult convertible => convertible.Convert(),
            _ => new ObjectResult(value),
        };
        // [ApiController] adds problem details to a result such as Conflict().
        var services = context.HttpContext.RequestServices;
        if (result is IClientErrorActionResult { StatusCode: >= 400 } error
            && context.ActionDescriptor.EndpointMetadata.OfType<IApiBehaviorMetadata>().Any()
            && !services.GetRequiredService<IOptions<ApiBehaviorOptions>>().Value.SuppressMapClientErrors)
        {
            result = services.GetRequiredService<IClientErrorFactory>().GetClientError(context, error) ?? result;
        }
        var produces = context.ActionDescriptor.EndpointMetadata.OfType<ProducesAttribute>().LastOrDefault()
            ?? context.ActionDescriptor.FilterDescriptors.Select(filter => filter.Filter).OfType<ProducesAttribute>().LastOrDefault();
        if (result is ObjectResult content)
        {
            produces?.SetContentTypes(content.ContentTypes);
        }
        return result.ExecuteResultAsync(context);
    }
}
