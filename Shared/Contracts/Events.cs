using AspireRedis.Coordination;

namespace AspireRedis.Contracts;

// A new property needs a default value. Otherwise, handlers cannot read the events that are already in a stream.

/// <summary>An order was placed: it is stored and its items are reserved, but it has not been paid yet.</summary>
[RedisName("order-placed")]
public sealed record OrderPlaced(string OrderId, string UserId, decimal TotalCost);

/// <summary>An order was paid, so its items are sold. This is final.</summary>
[RedisName("order-paid")]
public sealed record OrderPaid(string OrderId, IReadOnlyList<OrderedLine> Lines);

/// <summary>An order can no longer be paid, so its items may return to stock. This is final, and may be published again.</summary>
[RedisName("order-ended")]
public sealed record OrderEnded(string OrderId, IReadOnlyList<string> Skus);

/// <summary>Items are still reserved for an order. This is published regularly until the reservation ends.</summary>
[RedisName("reservation-overdue")]
public sealed record ReservationOverdue(string OrderId, string Sku);

/// <summary>The answer to <see cref="ReservationOverdue"/> for a paid order, in case its <see cref="OrderPaid"/> was lost.</summary>
[RedisName("reservation-paid")]
public sealed record ReservationPaid(string OrderId, string Sku);

/// <summary>Items of a product were sold, to one or more orders. <c>Month</c> is the first day of that month, in UTC.</summary>
[RedisName("items-sold")]
public sealed record ItemsSold(string Sku, DateOnly Month, long Quantity);

/// <summary>Requests an email to the <see cref="Recipient"/> of an order.</summary>
[RedisName("email-requested")]
public sealed record EmailRequested(
    string OrderId,
    string Subject,
    string Body,
    bool IsAboutUnpaidOrder = false);

/// <summary>A line of an order, with the price of one item at the time of the reservation.</summary>
public sealed record OrderedLine(string Sku, int Quantity, decimal UnitPrice);

/// <summary>
/// The email address of an order, and the time of its last email. Orders.Api and Notifications.Worker share this record, whose id is the
/// order id. It is deleted with the order, or a day after the order's final email. Events therefore do not contain the address.
/// </summary>
[RedisName("recipient")]
public sealed record Recipient(string Email, DateTimeOffset? MailedAt = null);

/// <summary>The channel message that announces a change of an order or of its <see cref="Recipient"/>.</summary>
[RedisName("order-changed")]
public sealed record OrderChanged(string OrderId);
