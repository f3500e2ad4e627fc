using AspireRedis.Contracts;
using AspireRedis.Orders;
using static AspireRedis.Orders.OrderStatus;

namespace AspireRedis.Shop.Tests.Orders;

/// <summary>Tests the state machine of an order, without a server.</summary>
[Trait("Speed", "Fast")]
public sealed class OrderTests
{
    private static readonly DateTimeOffset s_now = DateTimeOffset.UnixEpoch;

    private static readonly Dictionary<string, Func<Order, OrderChange>> s_events = new()
    {
        ["pending"] = order => order.On(OrderTrigger.PaymentPending, s_now),
        ["paid"] = order => order.On(OrderTrigger.PaymentAuthorized, s_now),
        ["declined"] = order => order.On(OrderTrigger.PaymentDeclined, s_now),
        ["timeout"] = order => order.On(OrderTrigger.PaymentOverdue, s_now),
        ["refunded"] = order => order.On(OrderTrigger.PaymentRefunded, s_now),
        ["operator"] = order => order.On(OrderTrigger.CancelledByOperator, s_now),
        ["reservation"] = order => order.OnReminder("mug", s_now),
    };

    // Any other pair of a status and an event must change nothing.
    private static readonly Dictionary<(OrderStatus, string), (OrderStatus, string)> s_transitions = new()
    {
        [(Placed, "pending")] = (AwaitingPayment, ""),
        [(Placed, "paid")] = (Confirmed, "OrderPaid EmailRequested"),
        [(Placed, "declined")] = (Rejected, "OrderEnded EmailRequested"),
        [(Placed, "timeout")] = (Cancelled, "OrderEnded EmailRequested"),
        [(Placed, "operator")] = (Cancelled, "OrderEnded EmailRequested"),
        [(Placed, "reservation")] = (AwaitingPayment, ""),
        [(AwaitingPayment, "operator")] = (Cancelled, "OrderEnded EmailRequested"),
        [(Confirmed, "reservation")] = (Confirmed, "ReservationPaid"),
        [(AwaitingPayment, "paid")] = (Confirmed, "OrderPaid EmailRequested"),
        [(AwaitingPayment, "declined")] = (Rejected, "OrderEnded EmailRequested"),
        [(AwaitingPayment, "timeout")] = (Cancelled, "OrderEnded EmailRequested"),
        [(Rejected, "paid")] = (Rejected, "RefundRequested"),
        [(Cancelled, "paid")] = (Cancelled, "RefundRequested"),
        [(Rejected, "refunded")] = (Refunded, "EmailRequested"),
        [(Cancelled, "refunded")] = (Refunded, "EmailRequested"),
        [(Rejected, "reservation")] = (Rejected, "OrderEnded"),
        [(Cancelled, "reservation")] = (Cancelled, "OrderEnded"),
        [(Refunded, "reservation")] = (Refunded, "OrderEnded"),
    };

    [Fact]
    public void Each_event_in_each_status_has_the_documented_effect()
        => Assert.All(Enum.GetValues<OrderStatus>().SelectMany(_ => s_events.Keys, (status, name) => (status, name)), pair =>
        {
            var (next, events) = s_events[pair.name](OrderIn(pair.status));
            Assert.Equal(s_transitions.GetValueOrDefault(pair, (pair.status, "")),
                (next.Status, string.Join(' ', events.Select(published => published.GetType().Name))));
        });

    [Theory]
    [InlineData("declined", "The payment was declined.")]
    [InlineData("timeout", "No payment arrived in time.")]
    [InlineData("operator", "An operator cancelled the order.")]
    [InlineData("paid", null)]
    public void Order_stores_the_reason_only_when_it_ends_unpaid(string name, string? reason)
    {
        var change = s_events[name](OrderIn(Placed));

        Assert.Equal(reason, change.Order.Steps[^1].Reason);
    }

    [Fact]
    public void No_event_sequence_both_sells_and_restocks_items_or_keeps_money_without_a_sale()
    {
        Explore(OrderIn(Placed), [], []);

        static void Explore(Order order, string[] history, object[] published)
        {
            var sales = published.Count(e => e is OrderPaid);
            var isSound = sales == 0 ? !history.Contains("paid") || order.Status == Refunded || published.Any(e => e is RefundRequested)
                : sales == 1 && !published.Any(e => e is OrderEnded or RefundRequested);
            Assert.True(isSound && order.IsOpen != published.Any(e => e is OrderPaid or OrderEnded), string.Join(", ", history));
            foreach (var (name, apply) in history.Length < 5 ? s_events : [])
            {
                var (next, events) = apply(order);
                Explore(next, [.. history, name], [.. published, .. events]);
            }
        }
    }

    [Fact]
    public void Payment_confirms_the_order_and_the_email_lists_all_its_items()
    {
        var order = OrderIn(Placed);

        var (next, events) = order.On(OrderTrigger.PaymentAuthorized, s_now.AddSeconds(1));

        Assert.Equal([new(Placed, s_now), new(Confirmed, s_now.AddSeconds(1))], next.Steps);
        Assert.Equal(new OrderPaid("1", order.Lines), events[0]);
        Assert.Equal(new EmailRequested("1", "Your order 1 is confirmed",
            "Thank you for your order.\n\n  2 x mug at 9.90\n  1 x sofa at 1000.00\n\nTotal: 1019.80\n"), events[1]);
    }

    [Theory]
    [InlineData("declined")]
    [InlineData("timeout")]
    [InlineData("operator")]
    public void Unpaid_order_restocks_its_products_and_its_email_is_rate_limited(string name)
    {
        var (_, events) = s_events[name](OrderIn(AwaitingPayment));

        Assert.Equal(["mug", "sofa"], Assert.IsType<OrderEnded>(events[0]).Skus);
        Assert.True(Assert.IsType<EmailRequested>(events[1]).IsAboutUnpaidOrder);
    }

    [Fact]
    public void Events_for_a_missing_order_release_its_items_and_refund_its_payment()
    {
        var order = Order.Missing("1", s_now);

        Assert.Equal(["mug"], Assert.IsType<OrderEnded>(Assert.Single(s_events["reservation"](order).Events)).Skus);
        Assert.Equal([new RefundRequested("1")], s_events["paid"](order).Events);
    }

    private static Order OrderIn(OrderStatus status) => new("1", "88", [new("mug", 2, 9.9m), new("sofa", 1, 1000)], [new(status, s_now)]);
}
