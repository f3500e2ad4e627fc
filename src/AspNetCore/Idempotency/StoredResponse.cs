using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>An HTTP response that can be sent again.</summary>
/// <param name="Status">The status code.</param>
/// <param name="Headers">The headers, except cookies.</param>
/// <param name="Body">The body; null if the response has been erased, or could not be stored.</param>
internal sealed record StoredResponse(int Status, Dictionary<string, string?[]> Headers, byte[]? Body) : IResult
{
    private const string HeaderNameSymbols = "!#$%&'*+-.^_`|~";

    public static StoredResponse Gone { get; } = new(StatusCodes.Status410Gone, [], null);

    /// <summary>Gets the durability requested by the final commit; null for the default.</summary>
    public Durability? Durability { get; init; }

    /// <summary>
    /// Gets the cookies. They are not stored, because a cookie could sign in anyone who repeats the request.
    /// </summary>
    [JsonIgnore]
    public StringValues Cookies { get; init; }

    /// <summary>Gets a value indicating whether an earlier request has produced the response.</summary>
    [JsonIgnore]
    public bool IsReplayed { get; init; }

    /// <summary>Captures a response, without the headers that middleware sets for every request.</summary>
    /// <param name="response">The response that has the status and the headers.</param>
    /// <param name="inherited">The headers that middleware has set, and sets again for a repeated request.</param>
    /// <param name="body">The body.</param>
    public static StoredResponse Of(HttpResponse response, Dictionary<string, StringValues> inherited, byte[] body)
    {
        var headers = response.Headers
            .Where(header => inherited.GetValueOrDefault(header.Key) != header.Value)
            .Where(header => !header.Key.Equals(HeaderNames.SetCookie, StringComparison.OrdinalIgnoreCase))
            .ToDictionary(header => header.Key, header => header.Value.ToArray());
        return new StoredResponse(response.StatusCode, headers, body)
        {
            Cookies = response.Headers.SetCookie,
        };
    }

    /// <summary>Refuses a response that the server could not send, because each repetition would fail too.</summary>
    public static void ThrowIfInvalid(HttpResponse response, byte[] body)
    {
        foreach (var (name, values) in response.Headers)
        {
            var isNameValid = name.Length > 0 && name.All(IsValidInHeaderName);
            if (!isNameValid || !values.ToString().All(IsValidInHeaderValue))
            {
                throw new InvalidOperationException(
                    $"The response cannot be sent, because its header '{name}' has an invalid character. "
                    + "Use only printable ASCII, for example with Uri.EscapeDataString.");
            }
        }

        var expectedLength = response.ContentLength ?? body.Length;
        if (response.StatusCode is 204 or 205 or 304)
        {
            expectedLength = 0;
        }

        if (body.Length != expectedLength)
        {
            throw new InvalidOperationException(
                $"The response cannot be sent, because its body has {body.Length} bytes, "
                + $"but its status or its Content-Length requires {expectedLength}.");
        }
    }

    public Task ExecuteAsync(HttpContext httpContext)
    {
        var response = httpContext.Response;
        response.ContentLength = null;
        if (IsReplayed)
        {
            response.Headers["Idempotent-Replayed"] = "true";
        }

        if (Body is null)
        {
            return IdempotencyProblems.Forgotten.ExecuteAsync(httpContext);
        }

        response.StatusCode = Status;
        foreach (var (name, values) in Headers)
        {
            response.Headers[name] = new StringValues(values);
        }

        response.Headers.SetCookie = response.Headers.SetCookie.Union(Cookies).ToArray();

        // Middleware can add problem details to an empty response only if nothing has been written.
        if (Body.Length == 0)
        {
            return Task.CompletedTask;
        }

        return response.Body.WriteAsync(Body, 0, Body.Length);
    }

    private static bool IsValidInHeaderName(char c)
    {
        return char.IsAsciiLetterOrDigit(c) || HeaderNameSymbols.Contains(c, StringComparison.Ordinal);
    }

    private static bool IsValidInHeaderValue(char c) => c is '\t' or (>= ' ' and <= '~');
}
