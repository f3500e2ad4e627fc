using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Antiforgery;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Extensions;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Computes the hashes that show whether two requests have the same key and the same content.</summary>
internal static class Fingerprint
{
    public static string Of(params IEnumerable<string?> parts)
    {
        var text = string.Concat(parts.Select(part => $"{part?.Length}:{part}:"));
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(text));
        return Convert.ToHexStringLower(hash, 0, 16);
    }

    /// <summary>Hashes the method, the path, the query and the content of a request whose body is buffered.</summary>
    /// <exception cref="InvalidDataException">The form is invalid.</exception>
    public static async Task<string> OfAsync(HttpRequest request)
    {
        List<string?> parts = [request.Method, request.GetEncodedPathAndQuery()];

        request.Body.Position = 0;
        if (request.HasFormContentType)
        {
            await AddFormAsync(request, parts).ConfigureAwait(false);
        }
        else
        {
            parts.Add(await HashAsync(request.Body, request).ConfigureAwait(false));
            if (request.ContentLength > 0 && request.Body.Position == 0)
            {
                throw new InvalidOperationException(
                    "A middleware has consumed the request's body, so it cannot be compared with that of a repeated "
                    + "request. Call EnableBuffering before you read the body.");
            }
        }

        request.Body.Position = 0;
        return Of(parts);
    }

    // A form cannot be compared by its bytes: a middleware may have consumed them, and each repetition can have a new
    // boundary and token.
    private static async Task AddFormAsync(HttpRequest request, List<string?> parts)
    {
        IFormCollection form;
        try
        {
            form = await request.ReadFormAsync(request.HttpContext.RequestAborted).ConfigureAwait(false);
        }
        catch (IOException e) when (e is not BadHttpRequestException)
        {
            throw new InvalidDataException("The form is incomplete.", e);
        }

        var antiforgery = request.HttpContext.RequestServices.GetRequiredService<IOptions<AntiforgeryOptions>>();
        var fields = form
            .Where(field => field.Key != antiforgery.Value.FormFieldName)
            .OrderBy(field => field.Key, StringComparer.Ordinal);
        foreach (var field in fields)
        {
            parts.Add(Of(["field", field.Key, .. field.Value]));
        }

        foreach (var file in form.Files)
        {
            using var content = file.OpenReadStream();
            var hash = await HashAsync(content, request).ConfigureAwait(false);
            parts.Add(Of("file", file.Name, file.FileName, file.ContentType, hash));
        }
    }

    private static async Task<string> HashAsync(Stream content, HttpRequest request)
    {
        var hash = await SHA256.HashDataAsync(content, request.HttpContext.RequestAborted).ConfigureAwait(false);
        return Convert.ToHexString(hash);
    }
}
