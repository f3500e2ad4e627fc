using AspireRedis.Contracts;
using AspireRedis.Inventory.Products;

namespace AspireRedis.Inventory.Reservations;

/// <summary>The reasons why a line of an order cannot be reserved.</summary>
internal enum Refusal
{
    UnknownSku,
    QuantityDiffers,
    PriceChanged,
    OutOfStock,
    TooManyUnpaidItems,
    TooManyUnpaidOrders,
}

/// <summary>The outcome for one line, and the price of one item.</summary>
internal sealed record LineCheck(ReservationLine Line, decimal UnitPrice, Refusal? Refusal = null)
{
    /// <summary>Gets the product whose stock has yet to be reserved; null if an earlier request has done so.</summary>
    public Product? ProductToReserve { get; init; }

    public bool IsRefused => Refusal is not null;
}
