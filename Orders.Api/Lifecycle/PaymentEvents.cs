using AspireRedis.Coordination;

namespace AspireRedis.Orders;

/// <summary>The payment gateway has authorized or declined a payment that was pending.</summary>
[RedisName("payment-result")]
internal sealed record PaymentResult(string OrderId, [property: DefaultIfMissing] bool IsAuthorized, DateTimeOffset RequestedAt)
{
    /// <summary>Gets <see cref="IsAuthorized"/> under its name in stored format 1.</summary>
    [DefaultIfMissing]
    public bool IsAuthorised { get => IsAuthorized; init => IsAuthorized = value; }
}

/// <summary>The time for an order's payment has passed.</summary>
[RedisName("payment-overdue")]
internal sealed record PaymentOverdue(string OrderId);

/// <summary>A payment has arrived for an order that has ended.</summary>
[RedisName("refund-requested")]
internal sealed record RefundRequested(string OrderId);
