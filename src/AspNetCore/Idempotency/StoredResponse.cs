using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>An HTTP response that can be sent again.</summary>
/// <param name="Status">The status code.</param>
/// <param name="Headers">The headers, except cookies.</param>
/// <param name="Body">The body.</param>
internal sealed record StoredResponse(int Status, Dictionary<string, string?[]> Headers, byte[] Body) : IResult
{
    private const string HeaderNameSymbols = "!#$%&'*+-.^_`|~";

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

    /// <exception cref="InvalidOperationException">The server could not send the response.</exception>
    public static StoredResponse Of(HttpResponse response, byte[] body)
    {
        ThrowIfInvalid(response, body);
        var headers = response.Headers
            .Where(header => !header.Key.Equals(HeaderNames.SetCookie, StringComparison.OrdinalIgnoreCase))
            .ToDictionary(header => header.Key, header => header.Value.ToArray());
        return new StoredResponse(response.StatusCode, headers, body)
        {
            Cookies = response.Headers.SetCookie,
        };
    }

    /// <summary>Returns a copy without the headers that have the given values.</summary>
    public StoredResponse Without(Dictionary<string, StringValues> headers)
    {
        var remaining = Headers.Where(header => headers.GetValueOrDefault(header.Key) != header.Value);
        return this with { Headers = remaining.ToDictionary() };
    }

    public Task ExecuteAsync(HttpContext httpContext)
    {
        var response = httpContext.Response;
        if (IsReplayed)
        {
            response.Headers["Idempotent-Replayed"] = "true";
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

    /// <summary>Refuses a response that the server could not send, because each repetition would fail too.</summary>
    private static void ThrowIfInvalid(HttpResponse response, byte[] body)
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

    private static bool IsValidInHeaderName(char c)
    {
        return char.IsAsciiLetterOrDigit(c) || HeaderNameSymbols.Contains(c, StringComparison.Ordinal);
    }

    private static bool IsValidInHeaderValue(char c) => c is '\t' or (>= ' ' and <= '~');
}
