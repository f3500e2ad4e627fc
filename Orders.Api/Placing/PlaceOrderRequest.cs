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
    [property: RegularExpression(PlaceOrderRequest.EmailPattern, ErrorMessage = "email must be an address like anna@example.org.")]
    [property: StringLength(254, ErrorMessage = "email must have at most 254 characters.")]
    string Email,
    [property: Required(ErrorMessage = "lines is required.")]
    [property: Length(1, 20, ErrorMessage = "lines must have 1 to 20 items.")]
    [property: DistinctLines]
    IReadOnlyList<ReservationLine> Lines)
{
    // Matches up to 64 characters without spaces, followed by @ and a host name whose last part is not a number. EmailAddressAttribute
    // accepts almost any text with an @, so the customer might never receive the email.
    private const string EmailPattern = @"(?=[^@]{1,64}@)[\w!#$%&'*+/=?^`{|}~-]+(\.[\w!#$%&'*+/=?^`{|}~-]+)*"
        + @"@([A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?\.)*(?![0-9]+$)[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?";
}

/// <summary>The response for a placed order.</summary>
/// <param name="OrderId">The order ID.</param>
/// <param name="Status">Always <c>placed</c>, so that a repeated request receives the same response.</param>
/// <param name="Total">The order total.</param>
/// <param name="Durability">The durability level that the order has reached: <c>memory</c>, <c>replica</c> or <c>region</c>.</param>
public sealed record PlacedOrder(string OrderId, OrderStatus Status, decimal Total, string Durability);
