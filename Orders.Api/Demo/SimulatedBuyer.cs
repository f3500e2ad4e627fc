using System.Diagnostics;
using System.Net.Sockets;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders.Placing;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Http.HttpResults;
using OpenTelemetry;
using Polly;

namespace AspireRedis.Orders.Demo;

/// <summary>The result for one buyer: an order with its status, the reason why it was refused, or that the outcome is unknown.</summary>
internal sealed record Purchase(
    string? OrderId,
    decimal? Total,
    string? Refusal = null,
    bool IsOutOfStock = false,
    OrderStatus? Status = null,
    bool IsUnknown = false);

/// <summary>One buyer in a flash sale. After an outage, the buyer repeats the order with the same id, as a careful client does.</summary>
internal sealed class SimulatedBuyer(OrderLimiter limiter, OrderPlacement placement, OrderStore orders, IRedisStore store)
{
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromSeconds(1);

    private volatile Purchase _result = new(OrderId: null, Total: null, IsUnknown: true);

    /// <summary>Gets what is known so far.</summary>
    public Purchase Result => _result;

    /// <summary>Returns true if Redis or Inventory.Api has not answered, so that the same call may succeed later.</summary>
    public static bool IsOutage(Exception failure)
    {
        return failure is CoordinationException { IsTransient: true }
            or HttpRequestException or IOException or SocketException or ExecutionRejectedException;
    }

    /// <summary>Orders one item, and waits for the first answer of the payment gateway.</summary>
    public async Task BuyAsync(string sku, string name, CancellationToken saleEnded)
    {
        // Each order gets its own trace.
        Activity.Current = null;
        using (Tracing.Source.StartActivity("order in a flash sale"))
        {
            var request = new PlaceOrderRequest(name, $"{name}@example.org", [new(sku, Quantity: 1)]);
            var order = new NewOrder(Guid.NewGuid().ToString("N"), request, Holder: name) { CustomerLeft = saleEnded };
            _result = await OrderAsync(sku, order, saleEnded);
        }

        // These reads would add many traces.
        using var suppressed = SuppressInstrumentationScope.Begin();
        while (_result.Status == OrderStatus.Placed)
        {
            await Task.Delay(s_pollInterval, saleEnded);
            await UpdateStatusAsync(saleEnded);
        }
    }

    private async Task<Purchase> OrderAsync(string sku, NewOrder order, CancellationToken saleEnded)
    {
        var response = await TryOrderAsync(sku, order);

        // Once an attempt has had an unknown outcome, not even a full queue means that there is no order.
        var isUnknown = response is null;
        while (isUnknown)
        {
            await Task.Delay(s_retryInterval, saleEnded);
            response = await TryOrderAsync(sku, order);
            isUnknown = response is null or ProblemHttpResult { StatusCode: StatusCodes.Status503ServiceUnavailable };
        }

        if (response is IValueHttpResult<PlacedOrder> { Value: { } placed })
        {
            return new Purchase(placed.OrderId, placed.Total, Status: placed.Status);
        }
        var refusal = ((ProblemHttpResult)response!).ProblemDetails;
        return new Purchase(OrderId: null, Total: null, refusal.Detail, refusal.Type == ProblemTypes.OutOfStock);
    }

    /// <summary>Returns the response to an order; null after an outage.</summary>
    private async Task<IResult?> TryOrderAsync(string sku, NewOrder order)
    {
        var response = OrderLimiter.Refusal;
        try
        {
            await limiter.TryRunAsync([sku], PlaceAsync, CancellationToken.None);
            return response;
        }
        catch (Exception e) when (IsOutage(e))
        {
            return null;
        }

        async Task<bool> PlaceAsync()
        {
            response = await placement.PlaceAsync(order, change => store.TransactAsync(change));
            return response is Created<PlacedOrder>;
        }
    }

    private async Task UpdateStatusAsync(CancellationToken saleEnded)
    {
        try
        {
            var order = await orders.FindAsync(_result.OrderId!, saleEnded);
            _result = _result with { Status = order?.Status };
        }
        catch (Exception e) when (IsOutage(e))
        {
            // The order exists, and the next read may find its payment.
        }
    }
}
