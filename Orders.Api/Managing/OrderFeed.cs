using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Orders.Managing;

/// <summary>A step in the life of an order, as browsers receive it.</summary>
internal sealed record OrderUpdate(string OrderId, string Status, DateTimeOffset At);

/// <summary>Sends the steps of an order to browsers.</summary>
internal sealed class OrderFeed(OrderStore orders, IRedisStore store, ILiveView<List<OrderUpdate>> view, TimeProvider clock)
{
    // Some orders never reach their last step: the mailbox does not exist, or no late payment arrives for a cancelled order.
    public static readonly TimeSpan MaxDelay = TimeSpan.FromMinutes(10);

    /// <summary>Returns the steps of an order so far; none if the order does not exist.</summary>
    public async Task<List<OrderUpdate>> ReadAsync(string orderId, CancellationToken cancellationToken)
    {
        var order = await orders.FindAsync(orderId, cancellationToken);
        if (order is null)
        {
            return [];
        }
        List<OrderUpdate> updates = [];
        foreach (var step in order.Steps)
        {
            var status = JsonNamingPolicy.CamelCase.ConvertName(step.Status.ToString());
            updates.Add(new OrderUpdate(order.OrderId, status, step.At));
        }
        if (order.Status == OrderStatus.Confirmed)
        {
            var recipient = await store.GetAsync<Recipient>(order.OrderId, cancellationToken);
            if (recipient?.MailedAt is { } mailedAt)
            {
                updates.Add(new OrderUpdate(order.OrderId, "mailed", mailedAt));
            }
        }
        return updates;
    }

    public bool IsOver(List<OrderUpdate> steps)
    {
        if (steps.Count == 0)
        {
            return true;
        }
        var last = steps[^1];
        if (last.Status is "confirmed" or "cancelled")
        {
            return clock.GetUtcNow() - last.At > MaxDelay;
        }
        return last.Status is "rejected" or "refunded" or "mailed";
    }

    public async IAsyncEnumerable<SseItem<OrderUpdate>> StreamAsync(
        string orderId,
        string? lastStatus,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        ending.CancelAfter(MaxDelay);
        await foreach (var steps in view.WatchAsync(orderId, ending.Token))
        {
            // If a failover has undone the step that the browser received last, the browser gets all steps again.
            var sent = steps.FindIndex(step => step.Status == lastStatus) + 1;
            foreach (var step in steps.Skip(sent))
            {
                lastStatus = step.Status;
                yield return new SseItem<OrderUpdate>(step, "order") { EventId = step.Status };
            }
            if (IsOver(steps))
            {
                yield break;
            }
        }
    }
}
