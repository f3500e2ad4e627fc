using System.ComponentModel.DataAnnotations;
using AspireRedis.Contracts;

namespace AspireRedis.Orders.Placing;

/// <summary>The request body for <c>POST /orders</c>.</summary>
/// <param name="UserId">The customer's ID.</param>
/// <param name="Email">The email address for the confirmation.</param>
/// <param name="Lines">The products and quantities. Each SKU may appear only once.</param>
public sealed record PlaceOrderRequest(
    [property: Required(ErrorMessage = "userId is required.")]
    [property: RegularExpression(PlainText.Pattern, ErrorMessage = PlainText.Rule)]
    [property: StringLength(64, ErrorMessage = "userId must have 1 to 64 characters.")]
    string UserId,
    [property: Required(ErrorMessage = "email is required.")]
    [property: SendableEmail]
    [property: StringLength(254, ErrorMessage = "email must have at most 254 characters.")]
    string Email,
    [property: Required(ErrorMessage = "lines is required.")]
    [property: Length(1, PlaceOrderRequest.MaxLines, ErrorMessage = "lines must have 1 to 20 items.")]
    [property: DistinctLines]
    IReadOnlyList<ReservationLine> Lines)
{
    internal const int MaxLines = 20;

    /// <summary>Returns the valid SKUs of a request that has not been validated yet, and so may have null anywhere.</summary>
    internal IEnumerable<string> FindValidSkus()
    {
        var lines = Lines ?? [];
        var skus = lines.Take(MaxLines).Select(line => line?.Sku).OfType<string>();
        return skus.Where(Sku.IsValid);
    }
}

/// <summary>The response for a placed order.</summary>
/// <param name="OrderId">The order ID.</param>
/// <param name="Status"><c>placed</c>, unless the request was repeated after its idempotency key had expired.</param>
/// <param name="Total">The order total.</param>
/// <param name="Durability">The durability level that the order has reached: <c>memory</c>, <c>replica</c> or <c>region</c>.</param>
public sealed record PlacedOrder(string OrderId, OrderStatus Status, decimal Total, string Durability);
