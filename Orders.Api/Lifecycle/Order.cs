using System.Text.Json.Serialization;
using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Orders;

/// <summary>Specifies the status of an order.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<OrderStatus>))]
public enum OrderStatus
{
    /// <summary>The items are reserved, and the customer has not been charged yet.</summary>
    [JsonStringEnumMemberName("placed")]
    Placed,

    /// <summary>The items are reserved, and the payment gateway has yet to report the result of the payment.</summary>
    [JsonStringEnumMemberName("awaitingPayment")]
    AwaitingPayment,

    /// <summary>The order is paid.</summary>
    [JsonStringEnumMemberName("confirmed")]
    Confirmed,

    /// <summary>The payment was declined, and the items return to stock.</summary>
    [JsonStringEnumMemberName("rejected")]
    Rejected,

    /// <summary>The order was not paid in time or an operator has cancelled it, and the items return to stock.</summary>
    [JsonStringEnumMemberName("cancelled")]
    Cancelled,

    /// <summary>The payment arrived after the order had ended, and was refunded.</summary>
    [JsonStringEnumMemberName("refunded")]
    Refunded,
}

/// <summary>Specifies what has happened to an order.</summary>
internal enum OrderTrigger
{
    PaymentPending,
    PaymentAuthorized,
    PaymentDeclined,
    PaymentOverdue,
    PaymentRefunded,
    CancelledByOperator,
}

/// <summary>A status that an order has reached. If the order has ended unpaid, operators can read the reason here.</summary>
internal sealed record OrderStep(
    OrderStatus Status,
    DateTimeOffset At,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Reason = null);

/// <summary>An order after a trigger, and the events to publish.</summary>
internal sealed record OrderChange(Order Order, params object[] Events);

/// <summary>
/// An order, and the state machine that changes its status. To add a property, add it here, to <see cref="OrderView"/>
/// and to <see cref="Placing.PlaceOrderRequest"/>, and pass it on in <see cref="Placing.OrderPlacement"/>. If it is
/// personal data, clear it in <see cref="OrderStore.EraseAsync"/>.
/// </summary>
/// <param name="OrderId">The order id. It cannot be guessed, because anyone who knows it may read the order.</param>
/// <param name="UserId">
/// The customer's id; null if the order was deleted or never placed. Such an order is only a placeholder for handling late events.
/// </param>
/// <param name="Lines">The ordered products.</param>
/// <param name="Steps">The history of the order. The last step has the current status.</param>
[RedisName("order")]
internal sealed record Order(
    string OrderId,
    string? UserId,
    IReadOnlyList<OrderedLine> Lines,
    IReadOnlyList<OrderStep> Steps)
{
    public OrderStatus Status => Steps[^1].Status;

    public DateTimeOffset PlacedAt => Steps[0].At;

    public DateTimeOffset ChangedAt => Steps[^1].At;

    public bool IsOpen => Status is OrderStatus.Placed or OrderStatus.AwaitingPayment;

    public bool HasEndedUnpaid => Status is OrderStatus.Rejected or OrderStatus.Cancelled;

    public bool WasPlaced => Lines.Count > 0;

    public bool WasPaid => Status is OrderStatus.Confirmed or OrderStatus.Refunded;

    public decimal Total => Lines.Sum(line => line.Quantity * line.UnitPrice);

    /// <summary>Returns the stand-in for an order that does not exist. Once it is stored, that order can no longer be placed.</summary>
    public static Order Missing(string orderId, DateTimeOffset now)
    {
        var cancelled = new OrderStep(OrderStatus.Cancelled, now, "The order was never placed, or has been deleted.");
        return new Order(orderId, UserId: null, Lines: [], Steps: [cancelled]);
    }

    /// <summary>Returns the effect of a trigger. Triggers can arrive twice, late and in any order.</summary>
    public OrderChange On(OrderTrigger trigger, DateTimeOffset now)
    {
        if (IsOpen)
        {
            return WhileOpen(trigger, now);
        }
        if (HasEndedUnpaid && trigger == OrderTrigger.PaymentAuthorized)
        {
            return new OrderChange(this, new RefundRequested(OrderId));
        }
        if (HasEndedUnpaid && trigger == OrderTrigger.PaymentRefunded)
        {
            var refunded = To(OrderStatus.Refunded, now);
            return new OrderChange(refunded, OrderEmails.Refunded(this));
        }
        return new OrderChange(this);
    }

    /// <summary>
    /// Returns the effect of a reminder that items are still reserved. If the order has ended, its outcome is published
    /// again.
    /// </summary>
    public OrderChange OnReminder(string sku, DateTimeOffset now)
    {
        if (IsOpen)
        {
            return WhileOpen(OrderTrigger.PaymentPending, now);
        }
        if (Status == OrderStatus.Confirmed)
        {
            return new OrderChange(this, new ReservationPaid(OrderId, sku));
        }
        return new OrderChange(this, new OrderEnded(OrderId, [sku]));
    }

    public OrderView ToView() => new(OrderId, Status, UserId, Total, Lines, PlacedAt);

    private OrderChange WhileOpen(OrderTrigger trigger, DateTimeOffset now)
    {
        switch (trigger)
        {
            case OrderTrigger.PaymentPending when Status == OrderStatus.Placed:
                return new OrderChange(To(OrderStatus.AwaitingPayment, now));
            case OrderTrigger.PaymentAuthorized:
                return Confirm(now);
            case OrderTrigger.PaymentDeclined:
                return End(OrderStatus.Rejected, "The payment was declined.", OrderEmails.Declined(this), now);
            case OrderTrigger.PaymentOverdue:
                return End(OrderStatus.Cancelled, "No payment arrived in time.", OrderEmails.Overdue(this), now);
            case OrderTrigger.CancelledByOperator:
                return End(OrderStatus.Cancelled, "An operator cancelled the order.", OrderEmails.Cancelled(this), now);
            default:
                return new OrderChange(this);
        }
    }

    private OrderChange Confirm(DateTimeOffset now)
    {
        var confirmed = To(OrderStatus.Confirmed, now);
        var paid = new OrderPaid(OrderId, Lines);
        return new OrderChange(confirmed, paid, OrderEmails.Confirmed(this));
    }

    private OrderChange End(OrderStatus status, string reason, EmailRequested email, DateTimeOffset now)
    {
        var skus = Lines.Select(line => line.Sku).ToList();
        var ended = new OrderEnded(OrderId, skus);
        return new OrderChange(To(status, now, reason), ended, email);
    }

    private Order To(OrderStatus status, DateTimeOffset now, string? reason = null)
    {
        var step = new OrderStep(status, now, reason);
        return this with { Steps = [.. Steps, step] };
    }
}

/// <summary>An order as it is returned to the customer.</summary>
/// <param name="OrderId">The order ID.</param>
/// <param name="Status">The status.</param>
/// <param name="UserId">The customer's ID; null unless the caller is that customer or an operator.</param>
/// <param name="Total">The order total.</param>
/// <param name="Lines">The ordered products.</param>
/// <param name="PlacedAt">The time at which the order was placed.</param>
public sealed record OrderView(
    string OrderId,
    OrderStatus Status,
    string? UserId,
    decimal Total,
    IReadOnlyList<OrderedLine> Lines,
    DateTimeOffset PlacedAt);
