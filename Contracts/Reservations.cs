using System.Collections;
using System.ComponentModel.DataAnnotations;

namespace AspireRedis.Contracts;

/// <summary>The request body for <c>PUT /reservations/{orderId}</c> in Inventory.Api.</summary>
/// <param name="Lines">The products and quantities. Each SKU may appear only once.</param>
/// <param name="Holder">
/// The id of the customer or of the anonymous network address. Each may reserve only a share of the stock.
/// </param>
public sealed record ReservationRequest(
    [property: Required(ErrorMessage = "lines is required.")]
    [property: Length(1, 50, ErrorMessage = "lines must have 1 to 50 items.")]
    [property: NoNullItems]
    IReadOnlyList<ReservationLine> Lines,
    [property: Required(ErrorMessage = "holder is required.")]
    [property: RegularExpression(Sku.Pattern, ErrorMessage = "holder is not valid.")]
    string Holder);

/// <summary>A line of a reservation.</summary>
/// <param name="Sku">The product's SKU.</param>
/// <param name="Quantity">The number of items.</param>
/// <param name="ExpectedPrice">The price of one item that the customer was shown, or null to accept any price.</param>
public sealed record ReservationLine(
    [property: Required(ErrorMessage = "sku is required.")]
    [property: RegularExpression(Contracts.Sku.Pattern, ErrorMessage = Contracts.Sku.Rule)]
    string Sku,
    [property: Range(1, 1000, ErrorMessage = "quantity must be a whole number from 1 to 1000.")]
    int Quantity,
    decimal? ExpectedPrice = null);

/// <summary>Rejects lists that contain null. The built-in validation ignores null items, which would later cause status 500.</summary>
[AttributeUsage(AttributeTargets.Property)]
public sealed class NoNullItemsAttribute() : ValidationAttribute("The list must not contain null.")
{
    /// <inheritdoc/>
    public override bool IsValid(object? value)
    {
        if (value is not IEnumerable items)
        {
            return true;
        }
        return !items.Cast<object?>().Contains(null);
    }
}

/// <summary>Represents the items that are reserved for an order.</summary>
/// <param name="OrderId">The order ID.</param>
/// <param name="Lines">The items and their prices.</param>
public sealed record Reservation(string OrderId, IReadOnlyList<OrderedLine> Lines);
