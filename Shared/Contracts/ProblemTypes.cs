namespace AspireRedis.Contracts;

/// <summary>Defines values for <c>type</c> in problem details (RFC 9457). They distinguish errors that have the same status.</summary>
public static class ProblemTypes
{
    /// <summary>404: The product does not exist.</summary>
    public const string UnknownSku = "urn:aspireredis:problem:unknown-sku";

    /// <summary>404: The order does not exist.</summary>
    public const string UnknownOrder = "urn:aspireredis:problem:unknown-order";

    /// <summary>409: Fewer items are in stock than requested.</summary>
    public const string OutOfStock = "urn:aspireredis:problem:out-of-stock";

    /// <summary>409: At least one price has changed. <c>prices</c> contains the current prices of these products, by SKU.</summary>
    public const string PriceChanged = "urn:aspireredis:problem:price-changed";

    /// <summary>409: The reservation has ended and the items are back in stock, so the order can no longer be placed.</summary>
    public const string ReservationEnded = "urn:aspireredis:problem:reservation-ended";

    /// <summary>409: The order already has a reservation for different items.</summary>
    public const string ReservationDiffers = "urn:aspireredis:problem:reservation-differs";

    /// <summary>409: The customer or the network address already holds its share of a product without having paid.</summary>
    public const string TooManyUnpaidItems = "urn:aspireredis:problem:too-many-unpaid-items";

    /// <summary>409: The customer or the network address has left too many orders unpaid today.</summary>
    public const string TooManyUnpaidOrders = "urn:aspireredis:problem:too-many-unpaid-orders";

    /// <summary>409: The order has been paid, so it cannot be cancelled.</summary>
    public const string OrderConfirmed = "urn:aspireredis:problem:order-confirmed";

    /// <summary>409: The order still awaits its payment, so it cannot be deleted.</summary>
    public const string OrderPlaced = "urn:aspireredis:problem:order-placed";

    /// <summary>409: A delivery or stock count with this ID already exists, but with another quantity.</summary>
    public const string StockChangeDiffers = "urn:aspireredis:problem:stock-change-differs";
}
