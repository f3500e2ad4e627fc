using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders.Payments;

namespace AspireRedis.Orders.Managing;

/// <summary>How far an order has come. It has no personal data.</summary>
/// <param name="Status">The status.</param>
/// <param name="Total">The order total.</param>
/// <param name="Lines">The ordered products.</param>
/// <param name="PlacedAt">The time at which the order was placed.</param>
/// <param name="ChangedAt">The time at which it has reached its status.</param>
/// <param name="MailedAt">The time of the email about that status; null before it, and from a day after a final email.</param>
/// <param name="Reason">The reason why the order has ended without a payment; otherwise, null.</param>
/// <param name="IsOver">true if no further change is expected.</param>
internal sealed record OrderProgress(
    OrderStatus Status,
    decimal Total,
    IReadOnlyList<OrderedLine> Lines,
    DateTimeOffset PlacedAt,
    DateTimeOffset ChangedAt,
    DateTimeOffset? MailedAt,
    string? Reason,
    bool IsOver)
{
    public static async Task<OrderProgress> ReadAsync(
        Order order, IRedisStore store, IPaymentGateway gateway, DateTimeOffset now, CancellationToken cancellationToken)
    {
        var recipient = order.IsOpen ? null : await store.GetAsync<Recipient>(order.OrderId, cancellationToken);

        // A refund follows the email about the order's end, and has an email of its own.
        var isEarlierMail = order.Status == OrderStatus.Refunded && recipient?.MailedAt < order.ChangedAt;
        var mailedAt = isEarlierMail ? null : recipient?.MailedAt;
        var isOld = !order.IsOpen && now - order.ChangedAt > OrderFeed.MaxDelay;
        var isOver = isOld || (mailedAt is not null && order.Status != OrderStatus.Cancelled);
        var reason = order.Status == OrderStatus.Rejected
            ? $"{gateway.ExplainDecline(order.Total)} Nothing was charged."
            : order.Steps[^1].Reason;
        return new OrderProgress(order.Status, order.Total, order.Lines, order.PlacedAt, order.ChangedAt, mailedAt, reason, isOver);
    }
}
