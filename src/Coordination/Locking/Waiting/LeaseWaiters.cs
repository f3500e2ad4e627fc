using System.Collections.Concurrent;
using System.Text;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Gives the waiters of one provider their owner ids, and wakes them. Safe for concurrent use.</summary>
internal sealed class LeaseWaiters(RedisDeployment deployment, ILogger logger) : IAsyncDisposable
{
    private readonly string _id = Guid.NewGuid().ToString("N")[..30];
    private readonly ConcurrentDictionary<string, LeaseWaiter> _waiters = new();
    private readonly TaskCompletionSource _drained = new(TaskCreationOptions.RunContinuationsAsynchronously);

    // Each shard has its own channel, because PUBLISH in a script counts only the subscribers on its own server.
    private readonly ConcurrentDictionary<string, LeaseChannel> _channels = new();
    private long _lastOwner;
    private bool _isDraining;

    /// <summary>Returns true if the value of a lease starts with an owner id of this library.</summary>
    public static bool IsOwnerId(string holder)
        => holder.Length > 33 && holder[32] == '.' && Guid.TryParseExact(holder.AsSpan(0, 32), "N", out _);

    /// <summary>Returns true if the value of a lease starts with an owner id of this provider.</summary>
    public bool IsOwn(string holder) => holder.StartsWith(_id, StringComparison.Ordinal);

    /// <summary>Returns a unique owner id for a call.</summary>
    /// <remarks>
    /// Scripts parse this id. The first 32 characters identify the provider and the shard, and are part of the channel name.
    /// If all of the owner's writes have a fencing token, <c>!</c> and the region follow. If the provider uses a channel prefix,
    /// <c>@</c> and the prefix in hexadecimal follow.
    /// </remarks>
    public string NewOwner(RedisPrimary primary, LeaseOptions options)
    {
        // Each shard needs its own channel, because the nodes of a cluster forward messages to each other. With a shared
        // channel, each message would arrive once per shard.
        var shard = Math.Max(0, primary.Index) & 0xff;
        var owner = $"{_id}{shard:x2}.{Interlocked.Increment(ref _lastOwner):x}";
        if (options.OnlyFencedWrites && primary.Guard is { } guard)
        {
            owner += $"!{guard.OwnerTag}";
        }

        var prefix = deployment.ChannelPrefix;
        if (prefix.Length > 0)
        {
            owner += $"@{Convert.ToHexStringLower(Encoding.UTF8.GetBytes(prefix))}";
        }

        return owner;
    }

    public LeaseChannel ChannelOf(LeaseWaiter waiter)
    {
        var id = waiter.Owner.AsSpan(0, 32);
        return _channels.GetAlternateLookup<ReadOnlySpan<char>>().TryGetValue(id, out var channel)
            ? channel
            : _channels.GetOrAdd(id.ToString(), CreateChannel);
    }

    public void Add(LeaseWaiter waiter) => _waiters[waiter.Owner] = waiter;

    public void Remove(LeaseWaiter waiter)
    {
        _waiters.TryRemove(waiter.Owner, out _);
        CompleteIfDrained();
    }

    /// <summary>Wakes all waiters, waits until they are removed, and unsubscribes.</summary>
    public async ValueTask DisposeAsync()
    {
        Interlocked.Exchange(ref _isDraining, true);
        WakeAll();
        CompleteIfDrained();
        await _drained.Task.ConfigureAwait(false);
        foreach (var channel in _channels.Values)
        {
            await channel.DisposeAsync().ConfigureAwait(false);
        }
    }

    private void CompleteIfDrained()
    {
        if (Volatile.Read(ref _isDraining) && _waiters.IsEmpty)
        {
            _drained.TrySetResult();
        }
    }

    private LeaseChannel CreateChannel(string id) => new(deployment, id, Wake, WakeAll, logger);

    private void Wake(string owner) => _waiters.GetValueOrDefault(owner)?.Wake();

    private void WakeAll()
    {
        foreach (var owner in _waiters.Keys)
        {
            Wake(owner);
        }
    }
}
