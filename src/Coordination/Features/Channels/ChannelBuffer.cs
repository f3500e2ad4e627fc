using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The messages and gaps (notices of lost messages) that are waiting for the handler, in order. When the buffer is
/// full, it drops new messages and counts them in a gap. Safe for concurrent use by several writers and one reader.
/// </summary>
#pragma warning disable CA1001 // A semaphore without a wait handle has nothing to dispose.
internal sealed class ChannelBuffer(int capacity)
#pragma warning restore CA1001
{
    /// <summary>The total message size in bytes at which the buffer is full, even if it holds few messages.</summary>
    public const long MaxBytes = 16 * 1024 * 1024;

    private readonly Lock _lock = new();
    private readonly LinkedList<(RedisValue Payload, ChannelGap? Gap)> _items = new();
    private readonly SemaphoreSlim _available = new(0);
    private int _messages;
    private long _bytes;

    public bool IsEmpty => _available.CurrentCount == 0;

    /// <summary>Adds a message.</summary>
    /// <returns>true if the message was added; false if it was dropped because the buffer is full.</returns>
    public bool Add(RedisValue payload)
    {
        lock (_lock)
        {
            if (_messages < capacity && _bytes < MaxBytes)
            {
                _messages++;
                _bytes += payload.Length();
                Enqueue(payload, null);
                return true;
            }

            AddGap(ChannelGapReason.Overflow, 1);
            return false;
        }
    }

    /// <summary>Adds a gap, or merges it with the last item if that is a gap with the same reason.</summary>
    public void AddGap(ChannelGapReason reason, long dropped)
    {
        lock (_lock)
        {
            if (_items.Last?.Value.Gap is { } gap && gap.Reason == reason)
            {
                _items.Last.ValueRef.Gap = gap with { Dropped = gap.Dropped + dropped };
            }
            else
            {
                Enqueue(default, new ChannelGap(reason, dropped));
            }
        }
    }

    /// <summary>Waits for the next message or gap, and removes it from the buffer.</summary>
    public async ValueTask<(RedisValue Payload, ChannelGap? Gap)> TakeAsync(CancellationToken cancellationToken)
    {
        await _available.WaitAsync(cancellationToken).ConfigureAwait(false);
        lock (_lock)
        {
            var item = _items.First!.Value;
            _items.RemoveFirst();
            if (item.Gap is null)
            {
                _messages--;
            }

            _bytes -= item.Payload.Length();
            return item;
        }
    }

    private void Enqueue(RedisValue payload, ChannelGap? gap)
    {
        _items.AddLast((payload, gap));
        _available.Release();
    }
}
