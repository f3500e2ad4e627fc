using System.Text.Json.Serialization;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>An HTTP response that can be sent again.</summary>
internal sealed record StoredResponse(int Status, Dictionary<string, string?[]> Headers, byte[] Body) : IResult
{
    /// <summary>Records what an endpoint writes. The status and the headers also stay in the context, but the body is not sent.</summary>
    public static async Task<StoredResponse> CaptureAsync(HttpContext context, RequestDelegate endpoint)
    {
        // Middleware has set these headers, and sets them again for a repeated request.
        var before = context.Response.Headers.ToDictionary(StringComparer.OrdinalIgnoreCase);
        var original = context.Features.GetRequiredFeature<IHttpResponseBodyFeature>();
        using var body = new MemoryStream();
        var buffer = new StreamResponseBodyFeature(body);
        context.Features.Set<IHttpResponseBodyFeature>(buffer);
        try
        {
            await endpoint(context).ConfigureAwait(false);
            await buffer.CompleteAsync().ConfigureAwait(false);
        }
        finally
        {
            context.Features.Set(original);
        }
        return new(context.Response.StatusCode, context.Response.Headers
            // A cookie could sign in whoever repeats the request.
            .Where(header => before.GetValueOrDefault(header.Key) != header.Value
                && !header.Key.Equals(HeaderNames.SetCookie, StringComparison.OrdinalIgnoreCase))
            .ToDictionary(header => header.Key, header => header.Value.ToArray()), body.ToArray());
    }

    public Task ExecuteAsync(HttpContext httpContext)
    {
        httpContext.Response.StatusCode = Status;
        foreach (var (name, values) in Headers)
        {
            httpContext.Response.Headers[name] = new StringValues(values);
        }
        // Middleware can add problem details to an empty response only if nothing has been written.
        return Body.Length == 0 ? Task.CompletedTask : httpContext.Response.Body.WriteAsync(Body, 0, Body.Length);
    }
}

/// <summary>The first request with an idempotency key.</summary>
/// <param name="RequestId">The id under which the steps and the answer are stored.</param>
/// <param name="Fingerprint">The hash of the method, the URL and the body.</param>
internal sealed record IdempotencyClaim(string RequestId, string Fingerprint);

/// <summary>The end of a request with an idempotency key.</summary>
/// <param name="Response">The response; null if it has been erased.</param>
/// <param name="Steps">The keys that store the results of the request's transactions.</param>
/// <param name="RetentionPeriod">The time for which the answer is stored.</param>
internal sealed record IdempotencyAnswer(StoredResponse? Response, string[] Steps, TimeSpan RetentionPeriod);

[JsonSerializable(typeof(IdempotencyClaim))]
[JsonSerializable(typeof(IdempotencyAnswer))]
internal sealed partial class IdempotencyJson : JsonSerializerContext;
