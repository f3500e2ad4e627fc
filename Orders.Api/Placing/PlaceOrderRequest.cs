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
    [property: NoNullItems]
    IReadOnlyList<PlaceOrderLine> Lines) : IValidatableObject
{
    // Matches up to 64 characters without spaces, followed by @ and a host name whose last part is not a number. EmailAddressAttribute
    // accepts almost any text with an @, so the customer might never receive the email.
    private const string EmailPattern = @"(?=[^@]{1,64}@)[\w!#$%&'*+/=?^`{|}~-]+(\.[\w!#$%&'*+/=?^`{|}~-]+)*"
        + @"@([A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?\.)*(?![0-9]+$)[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?";

    /// <inheritdoc/>
    public IEnumerable<ValidationResult> Validate(ValidationContext validationContext)
    {
        if (Lines is not null && Lines.DistinctBy(line => line?.Sku).Count() < Lines.Count)
        {
            yield return new ValidationResult("lines must not contain the same sku twice.", [nameof(Lines)]);
        }
    }
}

/// <summary>A line of an order.</summary>
/// <param name="Sku">The product's SKU.</param>
/// <param name="Quantity">The number of items, from 1 to 1000.</param>
/// <param name="ExpectedPrice">
/// The price of one item that the customer was shown. If the price has changed, the order is rejected. Null to accept any price.
/// </param>
public sealed record PlaceOrderLine(
    [property: Required(ErrorMessage = "sku is required.")]
    [property: RegularExpression(Contracts.Sku.Pattern, ErrorMessage = Contracts.Sku.Rule)]
    string Sku,
    [property: Required(ErrorMessage = "quantity is required.")]
    [property: Range(1, 1000, ErrorMessage = "quantity must be a whole number from 1 to 1000.")]
    int? Quantity,
    decimal? ExpectedPrice = null);

/// <summary>The response for a placed order.</summary>
/// <param name="OrderId">The order ID.</param>
/// <param name="Status">Always <c>placed</c>, so that a repeated request receives the same response.</param>
/// <param name="Total">The order total.</param>
/// <param name="Durability">The durability level that the order has reached: <c>memory</c>, <c>replica</c> or <c>region</c>.</param>
public sealed record PlacedOrder(string OrderId, OrderStatus Status, decimal Total, string Durability);
