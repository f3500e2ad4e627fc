using System.Security.Cryptography;
using System.Text.Json;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.Net.Http.Headers;

namespace AspireRedis.Inventory.Products;

/// <summary>Evaluates the headers <c>If-Match</c> and <c>If-None-Match</c> (RFC 9110).</summary>
internal static class Preconditions
{
    public static ProblemHttpResult Failed => TypedResults.Problem(
        "The product does not match If-Match or If-None-Match. Get it again for its current ETag.", statusCode: StatusCodes.Status412PreconditionFailed);

    public static EntityTagHeaderValue TagOf(Product product)
        => new($"\"{Convert.ToHexStringLower(SHA256.HashData(JsonSerializer.SerializeToUtf8Bytes(product)), 0, 12)}\"");

    /// <summary>Returns whether a request may proceed. A change with a header that cannot be parsed may not.</summary>
    public static bool Hold(HttpRequest request, Product? product)
    {
        var (ifMatch, ifNoneMatch) = (request.Headers.IfMatch, request.Headers.IfNoneMatch);
        return (ifMatch.Count == 0 || (EntityTagHeaderValue.TryParseStrictList(ifMatch, out var wanted) && Matches(wanted, isStrong: true)))
            && (EntityTagHeaderValue.TryParseStrictList(ifNoneMatch, out var unwanted) ? !Matches(unwanted, isStrong: false)
                : ifNoneMatch.Count == 0 || HttpMethods.IsGet(request.Method));

        bool Matches(IList<EntityTagHeaderValue> tags, bool isStrong)
            => product is not null && tags.Any(tag => tag.Equals(EntityTagHeaderValue.Any) || tag.Compare(TagOf(product), isStrong));
    }
}
