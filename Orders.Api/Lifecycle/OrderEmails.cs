using System.Globalization;
using System.Text;
using AspireRedis.Contracts;

namespace AspireRedis.Orders;

/// <summary>Writes the emails about an order.</summary>
internal static class OrderEmails
{
    public static EmailRequested Confirmed(Order order)
        => Create(order, "is confirmed", "Thank you for your order.");

    public static EmailRequested Refunded(Order order)
        => Create(order, "was refunded", "Your payment arrived after we had cancelled your order, so we refunded it.");

    public static EmailRequested Declined(Order order)
        => CreateUnpaid(order, "could not be paid", "Your payment was declined, so we cancelled your order. Nothing was charged.");

    public static EmailRequested Overdue(Order order)
        => CreateUnpaid(order, "was cancelled", "Your payment did not arrive in time, so we cancelled your order.");

    public static EmailRequested Cancelled(Order order)
        => CreateUnpaid(order, "was cancelled", "We had to cancel your order. If you have already paid, we will refund your payment.");

    private static EmailRequested CreateUnpaid(Order order, string outcome, string text)
        => Create(order, outcome, text) with { IsAboutUnpaidOrder = true };

    private static EmailRequested Create(Order order, string outcome, string text)
    {
        var body = new StringBuilder(text);
        body.Append("\n\n");
        foreach (var line in order.Lines)
        {
            body.Append(CultureInfo.InvariantCulture, $"  {line.Quantity} x {line.Sku} at {line.UnitPrice:0.00}\n");
        }
        body.Append(CultureInfo.InvariantCulture, $"\nTotal: {order.Total:0.00}\n");
        return new EmailRequested(order.OrderId, $"Your order {order.OrderId} {outcome}", body.ToString());
    }
}
