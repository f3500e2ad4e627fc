using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Sends the items that have the same key in order, in batches of limited size. Safe for concurrent use.</summary>
/// <param name="sizeOf">Returns the approximate number of bytes of an item. An item that is too large for a batch is sent alone.</param>
/// <param name="sendAsync">Sends a batch. It must not throw. Later items are collected until its task completes.</param>
internal sealed class Batcher<TKey, TItem>(Func<TItem, long> sizeOf, Func<List<TItem>, Task> sendAsync)
    where TKey : notnull
{
    private const int MaxBytes = 256 * 1024;

    private readonly Lock _lock = new();
    private readonly Dictionary<TKey, Queue<TItem>> _queues = [];

    /// <summary>
    /// Gets the maximum number of items in a batch. With the default, the script for a full batch blocks Redis for about 2 ms.
    /// </summary>
    public int MaxItems { get; init; } = 128;

    /// <summary>Gets the time after which a batch no longer delays the next one, for example during a failover.</summary>
    public TimeSpan MaxDelay { get; init; } = Timeout.InfiniteTimeSpan;

    /// <summary>
    /// Gets a function that returns true if more items are about to arrive. The next batch then starts behind the work that the
    /// thread pool has already queued. With null, a batch always starts at once.
    /// </summary>
    public Func<bool>? ExpectsMore { get; init; }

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

            queue = new Queue<TItem>([item]);
            _queues[key] = queue;
        }

        StartSending(key, queue);
    }

    private void StartSending(TKey key, Queue<TItem> queue) => _ = Background.Start(() => SendAllAsync(key, queue));

    private async Task SendAllAsync(TKey key, Queue<TItem> queue)
    {
        while (true)
        {
            if (ExpectsMore?.Invoke() == true)
            {
                await new EndOfPoolQueue();
            }

            var batch = Take(key, queue);
            if (batch.Count == 0)
            {
                return;
            }

            var sending = sendAsync(batch);

            // Otherwise, a slow network would limit the throughput to one batch for each round trip.
            if (batch.Count < MaxItems)
            {
                await sending.WaitAsync(MaxDelay).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    private List<TItem> Take(TKey key, Queue<TItem> queue)
    {
        List<TItem> batch = [];
        lock (_lock)
        {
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

    /// <summary>Continues in the global queue of the thread pool. <see cref="Task.Yield"/> would use a caller's own context.</summary>
    private readonly struct EndOfPoolQueue : INotifyCompletion
    {
        public bool IsCompleted => false;

        public EndOfPoolQueue GetAwaiter() => this;

        public void OnCompleted(Action continuation)
            => ThreadPool.QueueUserWorkItem(static run => run(), continuation, preferLocal: false);

        public void GetResult()
        {
        }
    }
}
