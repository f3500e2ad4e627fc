using System.Globalization;
using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.ServiceDefaults;

namespace AspireRedis.Orders.Viewing;

/// <summary>A step in the life of an order, as browsers receive it.</summary>
internal sealed record OrderUpdate(string OrderId, string Status, DateTimeOffset At);

/// <summary>Sends the steps of an order to browsers.</summary>
internal sealed class OrderFeed(OrderStore orders, IRedisStore store, TimeProvider clock)
    : LiveView<OrderChanged, List<OrderUpdate>>(changed => changed.OrderId, orderId => StepsAsync(orders, store, orderId))
{
    // Some orders never reach their last step: the mailbox does not exist, or no late payment arrives for a cancelled order.
    private static readonly TimeSpan s_maxDelay = TimeSpan.FromMinutes(10);

    /// <summary>Returns the steps so far; none if the order does not exist.</summary>
    public static async Task<List<OrderUpdate>> StepsAsync(OrderStore orders, IRedisStore store, string orderId)
    {
        var order = await orders.FindAsync(orderId);
        var steps = order?.Steps.Select(step => new OrderUpdate(orderId, JsonNamingPolicy.CamelCase.ConvertName($"{step.Status}"), step.At));
        return order?.Status == OrderStatus.Confirmed && await store.GetAsync<Recipient>(orderId) is { MailedAt: { } mailed }
            ? [.. steps!, new(orderId, "mailed", mailed)] : [.. steps ?? []];
    }

    public bool IsOver(List<OrderUpdate> steps) => steps is [] or [.., { Status: "rejected" or "refunded" or "mailed" }]
        || (steps[^1].Status is "confirmed" or "cancelled" && clock.GetUtcNow() - steps[^1].At > s_maxDelay);

    public async IAsyncEnumerable<SseItem<OrderUpdate>> ReadAsync(
        string orderId, int sent, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        ending.CancelAfter(s_maxDelay);
        await foreach (var steps in WatchAsync(orderId, ending.Token))
        {
            foreach (var step in steps.Skip(sent))
            {
                yield return new SseItem<OrderUpdate>(step, "order") { EventId = (++sent).ToString(CultureInfo.InvariantCulture) };
            }
            if (IsOver(steps))
            {
                yield break;
            }
        }
    }
}
