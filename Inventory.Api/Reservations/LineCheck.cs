using AspireRedis.Contracts;
using AspireRedis.Inventory.Products;

namespace AspireRedis.Inventory.Reservations;

/// <summary>The reasons for a <see cref="RefusedLine"/>.</summary>
internal enum Refusal
{
    UnknownSku,
    QuantityDiffers,
    OutOfStock,
    TooManyUnpaidItems,
    TooManyUnpaidOrders,
}

/// <summary>The outcome for one line of an order.</summary>
internal union LineCheck(AvailableLine, AlreadyReservedLine, RepricedLine, RefusedLine)
{
    public ReservationLine Line => this switch
    {
        AvailableLine available => available.Line,
        AlreadyReservedLine reserved => reserved.Line,
        RepricedLine repriced => repriced.Line,
        RefusedLine refused => refused.Line,
    };

    public bool IsRefused => this is RepricedLine or RefusedLine;
}

/// <summary>A line whose items can be reserved.</summary>
internal sealed record AvailableLine(ReservationLine Line, Product Product);

/// <summary>A line whose items an earlier request has reserved, at the price of that time.</summary>
internal sealed record AlreadyReservedLine(ReservationLine Line, decimal UnitPrice);

/// <summary>A line that is refused because the customer expects another price.</summary>
internal sealed record RepricedLine(ReservationLine Line, decimal CurrentPrice);

/// <summary>A line that is refused for a reason other than its price.</summary>
internal sealed record RefusedLine(ReservationLine Line, Refusal Reason);
