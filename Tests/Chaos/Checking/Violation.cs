namespace AspireRedis.Chaos.Checking;

/// <summary>Specifies which guarantee was broken. No fault may cause any of these violations.</summary>
internal enum ViolationKind
{
    /// <summary>A customer received status 201, but the order does not exist.</summary>
    LostOrder,

    /// <summary>Two orders exist for the same idempotency key.</summary>
    TwoOrdersForOneKey,

    /// <summary>The response said that no order was placed, but the order exists.</summary>
    RefusedButOrdered,

    /// <summary>No customer placed the order, or its items differ from those that the customer ordered.</summary>
    WrongOrder,

    /// <summary>At the end of the run, an order is neither confirmed nor rejected.</summary>
    UnsettledOrder,

    /// <summary>An order was confirmed although its payment was declined, or rejected although its payment was authorized.</summary>
    WrongOutcome,

    /// <summary>A product no longer exists.</summary>
    LostProduct,

    /// <summary>The remaining stock and the sold items do not add up to the initial stock.</summary>
    StockNotConserved,

    /// <summary>More items were sold than there were in stock.</summary>
    Oversold,

    /// <summary>Items are still reserved after the deadline, although they belong to no order.</summary>
    ItemsNotGivenBack,

    /// <summary>All events are handled, but items still count as reserved or unpaid.</summary>
    ItemsStillReserved,

    /// <summary>The number of sales counted by the projection <c>product-sales</c> does not match the orders.</summary>
    SalesMiscounted,

    /// <summary>A customer did not receive an email about a confirmed or rejected order.</summary>
    MissingMail,

    /// <summary>An email has the wrong content or the wrong recipient.</summary>
    FalseMail,

    /// <summary>Two emails with different Message-IDs refer to the same order.</summary>
    DuplicateMail,

    /// <summary>A service process exited unexpectedly.</summary>
    Crash,

    /// <summary>The permissions in Redis do not allow a command, key or channel that a service needs.</summary>
    RightMissing,

    /// <summary>A region accepted orders after another region had replaced it.</summary>
    TwoActiveRegions,

    /// <summary>An acknowledged increment of a counter was lost or overwritten.</summary>
    CounterWentBack,

    /// <summary>After a fault ended, the shop did not become healthy or did not accept orders.</summary>
    NotRecovered,

    /// <summary>Long after the last order, there were still unhandled events or running timers.</summary>
    NotSettled,
}

/// <summary>Describes one broken guarantee.</summary>
/// <param name="Kind">The broken guarantee.</param>
/// <param name="Detail">Details that help with the diagnosis, such as the order ID.</param>
internal sealed record Violation(ViolationKind Kind, string Detail);
