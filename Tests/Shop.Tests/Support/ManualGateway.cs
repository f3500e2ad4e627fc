using System.Collections.Concurrent;
using AspireRedis.Orders.Payments;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>A payment gateway whose payments stay pending until a test pays them.</summary>
internal sealed class ManualGateway : IPaymentGateway
{
    private readonly ConcurrentDictionary<string, bool> _paid = [];

    /// <summary>Gets the order id of each request for a payment.</summary>
    public ConcurrentQueue<string> Charges { get; } = [];

    /// <summary>Gets the order id of each request for a refund.</summary>
    public ConcurrentQueue<string> Refunds { get; } = [];

    /// <summary>Gets or sets a value indicating whether requests take effect, but their responses get lost.</summary>
    public bool IsFailing { get; set; }

    /// <summary>Takes the customer's money, but does not report this to the shop.</summary>
    public void Pay(string orderId) => _paid[orderId] = true;

    public bool IsPaid(string orderId) => _paid.ContainsKey(orderId);

    public Task<bool?> AuthorizeAsync(string orderId, decimal amount, CancellationToken cancellationToken)
    {
        Receive(Charges, orderId);
        return Task.FromResult<bool?>(IsPaid(orderId) ? true : null);
    }

    public Task<bool?> GetResultAsync(string orderId, CancellationToken cancellationToken)
    {
        if (IsFailing)
        {
            throw new HttpRequestException("The response was lost.");
        }
        return Task.FromResult<bool?>(IsPaid(orderId) ? true : null);
    }

    public Task RefundAsync(string orderId, CancellationToken cancellationToken)
    {
        Receive(Refunds, orderId);
        return Task.CompletedTask;
    }

    private void Receive(ConcurrentQueue<string> requests, string orderId)
    {
        // Read first, because a test may change it as soon as it sees the request.
        var isFailing = IsFailing;
        requests.Enqueue(orderId);
        if (isFailing)
        {
            throw new HttpRequestException("The response was lost.");
        }
    }
}
