namespace AspireRedis.Orders.Payments;

/// <summary>
/// Charges customers and refunds payments. Calls can be repeated, so a provider's client must use the order id as its
/// idempotency key.
/// </summary>
internal interface IPaymentGateway
{
    /// <summary>
    /// Starts a payment. Returns whether it is authorized, or null if it is pending. The provider then reports the result later. In
    /// production, the endpoint for these reports publishes a <see cref="PaymentResult"/>. A repeated call returns the current state.
    /// </summary>
    Task<bool?> AuthorizeAsync(string orderId, decimal amount, CancellationToken cancellationToken);

    /// <summary>Returns whether a payment is authorized, without starting it. Returns null if it is pending or has not started.</summary>
    Task<bool?> GetResultAsync(string orderId, CancellationToken cancellationToken);

    /// <summary>Returns a sentence for a customer whose payment was declined.</summary>
    string ExplainDecline(decimal amount) => "The payment was declined.";

    Task RefundAsync(string orderId, CancellationToken cancellationToken);
}
