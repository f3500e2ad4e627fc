using System.Collections.Concurrent;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>
/// The partitions that this instance has just reset. Their limiters must not reuse a rejection or a block from before the reset.
/// Safe for concurrent use.
/// </summary>
internal sealed class RecentResets(TimeProvider clock)
{
    // Longer than the wait for a decision and the lifetime of its block together.
    private static readonly TimeSpan s_retentionPeriod = TimeSpan.FromSeconds(10);

    private readonly ConcurrentDictionary<string, long> _numbers = new();
    private long _count;

    /// <summary>Gets the number of all resets so far.</summary>
    public long Count => Volatile.Read(ref _count);

    /// <summary>Returns true if a key was reset after <see cref="Count"/> had a value.</summary>
    public bool IsResetSince(string key, long count) => _numbers.TryGetValue(key, out var number) && number > count;

    public void Add(string key)
    {
        var number = Interlocked.Increment(ref _count);
        _numbers[key] = number;
        _ = Background.Start(() => ForgetAsync(key, number));
    }

    private async Task ForgetAsync(string key, long number)
    {
        await Task.Delay(s_retentionPeriod, clock).ConfigureAwait(false);
        _numbers.TryRemove(KeyValuePair.Create(key, number));
    }
}
