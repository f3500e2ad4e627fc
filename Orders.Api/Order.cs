using System.Text.Json.Serialization;
using AspireRedis.Contracts;
using static System.FormattableString;
using static AspireRedis.Orders.OrderStatus;

namespace AspireRedis.Orders;

/// <summary>Specifies the status of an order.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<OrderStatus>))]
public enum OrderStatus
{
    /// <summary>The items are reserved, and the customer has not been charged yet.</summary>
    [JsonStringEnumMemberName("placed")] Placed,

    /// <summary>The items are reserved, and the payment gateway has yet to report the result of the payment.</summary>
    [JsonStringEnumMemberName("awaitingPayment")] AwaitingPayment,

    /// <summary>The order is paid.</summary>
    [JsonStringEnumMemberName("confirmed")] Confirmed,

    /// <summary>The payment was declined, and the items return to stock.</summary>
    [JsonStringEnumMemberName("rejected")] Rejected,

    /// <summary>The order was not paid in time, and the items return to stock.</summary>
    [JsonStringEnumMemberName("cancelled")] Cancelled,

    /// <summary>The payment arrived after the order had ended, and was refunded.</summary>
    [JsonStringEnumMemberName("refunded")] Refunded,
}

/// <summary>The payment gateway has authorized a payment (true), has declined it (false), or does not know yet (null).</summary>
internal sealed record PaymentResult(string OrderId, bool? IsAuthorised = null);

/// <summary>The time for an order's payment has passed.</summary>
internal sealed record PaymentOverdue(string OrderId);

/// <summary>A payment has arrived for an order that has ended.</summary>
internal sealed record RefundRequested(string OrderId);

/// <summary>The payment gateway has refunded a payment.</summary>
internal sealed record PaymentRefunded;

/// <summary>A status that an order has reached.</summary>
internal sealed record OrderStep(OrderStatus Status, DateTimeOffset At);

/// <summary>
/// An order, and the state machine of its life. To add a property, add it here, to <see cref="OrderView"/> and to
/// <see cref="Placing.PlaceOrderRequest"/>, and pass it on in <see cref="Placing.OrderPlacement"/>. If it is personal data, clear
/// it in <see cref="OrderStore.EraseAsync"/>.
/// </summary>
/// <param name="OrderId">The order id. It cannot be guessed, because anyone who knows it may read the order.</param>
/// <param name="UserId">
/// The customer's id; null if the order was deleted or never placed. Such an order is only a placeholder for handling late events.
/// </param>
/// <param name="Lines">The ordered products.</param>
/// <param name="Steps">The history of the order. The last step has the current status.</param>
/// <param name="DeleteAt">The time at which the record is deleted; null while the order is open.</param>
internal sealed record Order(
    string OrderId, string? UserId, IReadOnlyList<OrderedLine> Lines, IReadOnlyList<OrderStep> Steps, DateTimeOffset? DeleteAt = null)
{
    [JsonIgnore] public OrderStatus Status => Steps[^1].Status;

    [JsonIgnore] public bool IsOpen => Status is Placed or AwaitingPayment;

    [JsonIgnore] public decimal Total => Lines.Sum(line => line.Quantity * line.UnitPrice);

    /// <summary>Returns the stand-in for an order that does not exist. Once it is stored, that order can no longer be placed.</summary>
    public static Order Missing(string orderId, DateTimeOffset now) => new(orderId, null, [], [new(Cancelled, now)]);

    /// <summary>Returns the order after an event, and the events to publish. Events can arrive twice, late and in any order.</summary>
    public (Order Next, object[] Events) On(object happened, DateTimeOffset now) => (Status, happened) switch
    {
        (Placed, PaymentResult { IsAuthorised: null }) => (To(AwaitingPayment, now), []),
        (Placed or AwaitingPayment, PaymentResult { IsAuthorised: true }) => (To(Confirmed, now),
            [new OrderPaid(OrderId, Lines), Mail("is confirmed", "Thank you for your order.")]),
        (Placed or AwaitingPayment, PaymentResult { IsAuthorised: false }) => (To(Rejected, now),
            [Ended(), Mail("could not be paid", "Your payment was declined, so we cancelled your order. Nothing was charged.", true)]),
        (AwaitingPayment, PaymentOverdue) => (To(Cancelled, now),
            [Ended(), Mail("was cancelled", "Your payment did not arrive in time, so we cancelled your order.", true)]),
        (Rejected or Cancelled, PaymentResult { IsAuthorised: true }) => (this, [new RefundRequested(OrderId)]),
        (Rejected or Cancelled, PaymentRefunded) => (To(Refunded, now),
            [Mail("was refunded", "Your payment arrived after we had cancelled your order, so we refunded it.")]),
        (Rejected or Cancelled or Refunded, ReservationOverdue overdue) => (this, [new OrderEnded(OrderId, [overdue.Sku])]),
        _ => (this, []),
    };

    public OrderView ToView() => new(OrderId, Status, UserId!, Total, Lines, Steps[0].At);

    private Order To(OrderStatus status, DateTimeOffset now) => this with { Steps = [.. Steps, new(status, now)] };

    private OrderEnded Ended() => new(OrderId, [.. Lines.Select(line => line.Sku)]);

    private EmailRequested Mail(string outcome, string text, bool isUnpaid = false) => new(OrderId, $"Your order {OrderId} {outcome}",
        Invariant($"{text}\n\n{string.Concat(Lines.Select(l => Invariant($"  {l.Quantity} x {l.Sku} at {l.UnitPrice:0.00}\n")))}\nTotal: {Total:0.00}\n"),
        isUnpaid);
}

/// <summary>An order as it is returned to the customer.</summary>
/// <param name="OrderId">The order ID.</param>
/// <param name="Status">The status.</param>
/// <param name="UserId">The customer's ID.</param>
/// <param name="Total">The order total.</param>
/// <param name="Lines">The ordered products.</param>
/// <param name="PlacedAt">The time at which the order was placed.</param>
public sealed record OrderView(
    string OrderId, OrderStatus Status, string UserId, decimal Total, IReadOnlyList<OrderedLine> Lines, DateTimeOffset PlacedAt);
