using AspireRedis.Coordination.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>Sends the items that have the same key in order, in batches of limited size. Safe for concurrent use.</summary>
/// <param name="sizeOf">Returns the approximate number of bytes of an item. An item that is too large for a batch is sent alone.</param>
/// <param name="sendAsync">Sends a batch. It must not throw. Later items are collected until its task completes.</param>
internal sealed class Batcher<TKey, TItem>(Func<TItem, long> sizeOf, Func<TKey, List<TItem>, Task> sendAsync)
    where TKey : notnull
{
    // Redis runs no other command during a batch. One of this size takes about 2 ms.
    private const int MaxItems = 128;
    private const int MaxBytes = 256 * 1024;

    private readonly Lock _lock = new();
    private readonly Dictionary<TKey, Queue<TItem>> _queues = [];

    public void Add(TKey key, TItem item)
    {
        Queue<TItem>? queue;
        lock (_lock)
        {
            if (_queues.TryGetValue(key, out queue))
            {
                queue.Enqueue(item);
                return;
            }
            queue = new Queue<TItem>();
            _queues[key] = queue;
        }
        _ = Background.Start(() => SendAllAsync(key, queue, [item]));
    }

    private async Task SendAllAsync(TKey key, Queue<TItem> queue, List<TItem> batch)
    {
        while (batch.Count > 0)
        {
            var sending = sendAsync(key, batch);
            batch = Take(key, queue, onlyIfFull: true);
            if (batch.Count == 0)
            {
                await sending.ConfigureAwait(false);
                batch = Take(key, queue, onlyIfFull: false);
            }
        }
    }

    private List<TItem> Take(TKey key, Queue<TItem> queue, bool onlyIfFull)
    {
        List<TItem> batch = [];
        lock (_lock)
        {
            if (onlyIfFull && queue.Count < MaxItems)
            {
                return batch;
            }
            var bytes = 0L;
            while (batch.Count < MaxItems && queue.TryPeek(out var next))
            {
                bytes += sizeOf(next);
                if (bytes > MaxBytes && batch.Count > 0)
                {
                    break;
                }
                batch.Add(queue.Dequeue());
            }
            if (batch.Count == 0)
            {
                _queues.Remove(key);
            }
        }
        return batch;
    }
}
