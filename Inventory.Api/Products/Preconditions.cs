using System.Security.Cryptography;
using System.Text.Json;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.Net.Http.Headers;

namespace AspireRedis.Inventory.Products;

/// <summary>Evaluates the headers <c>If-Match</c> and <c>If-None-Match</c> (RFC 9110).</summary>
internal static class Preconditions
{
    public static ProblemHttpResult Failed => TypedResults.Problem(
        "The product does not match If-Match or If-None-Match. Get it again for its current ETag.",
        statusCode: StatusCodes.Status412PreconditionFailed);

    // The ETag includes SaleCount. Otherwise, a sale followed by a delivery could produce an earlier ETag again.
    public static EntityTagHeaderValue TagOf(Product product)
    {
        var hash = SHA256.HashData(JsonSerializer.SerializeToUtf8Bytes(product));
        return new EntityTagHeaderValue($"\"{Convert.ToHexStringLower(hash, 0, 12)}\"");
    }

    /// <summary>Returns whether a request may proceed. A write request may not if a header cannot be parsed.</summary>
    public static bool Hold(HttpRequest request, Product? product)
    {
        return IfMatchHolds(request, product) && IfNoneMatchHolds(request, product);
    }

    public static bool IfMatchHolds(HttpRequest request, Product? product)
    {
        var header = request.Headers.IfMatch;
        if (header.Count == 0)
        {
            return true;
        }
        if (!EntityTagHeaderValue.TryParseStrictList(header, out var tags))
        {
            return false;
        }
        return Matches(tags, product, isStrong: true);
    }

    public static bool IfNoneMatchHolds(HttpRequest request, Product? product)
    {
        var header = request.Headers.IfNoneMatch;
        if (EntityTagHeaderValue.TryParseStrictList(header, out var tags))
        {
            return !Matches(tags, product, isStrong: false);
        }
        return header.Count == 0 || HttpMethods.IsGet(request.Method);
    }

    private static bool Matches(IList<EntityTagHeaderValue> tags, Product? product, bool isStrong)
    {
        if (product is null || product.IsWithdrawn)
        {
            return false;
        }
        var current = TagOf(product);
        return tags.Any(tag => tag.Equals(EntityTagHeaderValue.Any) || tag.Compare(current, isStrong));
    }
}
