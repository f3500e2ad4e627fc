using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The nodes of a provider. Requests are sent to all of them at the same time. Safe for concurrent use.
/// </summary>
internal sealed class RedlockNodeSet : IAsyncDisposable
{
    private readonly TimeSpan _nodeTimeout;
    private readonly TimeProvider _clock;
    private volatile bool _wereContacted;

    public RedlockNodeSet(RedlockOptions options, TimeProvider clock, ILogger logger)
    {
        var processes = new ConcurrentDictionary<string, string>(StringComparer.Ordinal);
        Nodes = options.Validate()
            .Select(connection => new RedlockNode(connection, options, processes, clock, logger))
            .ToArray();
        _nodeTimeout = options.NodeTimeout;
        _clock = clock;
    }

    public IReadOnlyList<RedlockNode> Nodes { get; }

    /// <summary>
    /// Asks every node to grant or renew a lease. Returns the votes so far as soon as the result is clear, the nodes
    /// time out, or the token is cancelled.
    /// </summary>
    public Task<RedlockOutcome> VoteAsync(LeaseWaiter waiter, CancellationToken cancellationToken)
    {
        var ttl = waiter.Options.Ttl;
        RedisValue[] arguments = [waiter.Owner, (long)ttl.TotalMilliseconds, waiter.FencingToken];
        return VoteAsync(waiter.Keys, arguments, ttl < _nodeTimeout ? ttl : _nodeTimeout, cancellationToken);
    }

    /// <summary>Asks every node whether a lease is free, and changes nothing. A node on which it is free counts as granting it.</summary>
    public Task<RedlockOutcome> ReadAsync(LeaseKeys keys, CancellationToken cancellationToken)
        => VoteAsync([keys.Lease, keys.Fence], arguments: [], _nodeTimeout, cancellationToken);

    /// <returns>true if a majority of the nodes replied; otherwise, false.</returns>
    public async Task<bool> ReleaseAsync(LeaseWaiter holder)
    {
        var replies = Nodes.Select(node => node.ReleaseAsync(holder, hadMajority: true));
        var decision = HasMajorityAsync(replies, hasReplied => hasReplied);
        var isDecided = await TryWaitAsync(decision, _nodeTimeout, CancellationToken.None).ConfigureAwait(false);
        return isDecided && await decision.ConfigureAwait(false);
    }

    /// <summary>
    /// Waits until the provider has tried to connect to all nodes. After the node timeout, it is enough if a majority
    /// is ready. Later calls return immediately.
    /// </summary>
    public async ValueTask WaitForFirstContactAsync(CancellationToken cancellationToken)
    {
        if (_wereContacted)
        {
            return;
        }

        var contacts = Nodes.Select(node => node.FirstContact).ToList();
        await TryWaitAsync(Task.WhenAll(contacts), _nodeTimeout, cancellationToken).ConfigureAwait(false);

        var decision = HasMajorityAsync(contacts, mayVote => mayVote);
        await TryWaitAsync(decision, _nodeTimeout + TimeSpan.FromSeconds(2), cancellationToken).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
        _wereContacted = true;
    }

    public async ValueTask DisposeAsync()
        => await Task.WhenAll(Nodes.Select(node => node.DisposeAsync().AsTask())).ConfigureAwait(false);

    private async Task<RedlockOutcome> VoteAsync(
        RedisKey[] keys,
        RedisValue[] arguments,
        TimeSpan timeout,
        CancellationToken cancellationToken)
    {
        var replies = Nodes.Select(node => node.VoteAsync(keys, arguments)).ToList();
        var decision = HasMajorityAsync(replies, vote => vote.IsGranted);
        var isDecided = await TryWaitAsync(decision, timeout, cancellationToken).ConfigureAwait(false);

        var error = isDecided ? null : new TimeoutException($"no reply within {timeout.TotalMilliseconds:0} ms");
        return new RedlockOutcome([.. Nodes.Zip(replies, VoteOf)]);

        RedlockVote VoteOf(RedlockNode node, Task<RedlockVote> reply)
            => reply.IsCompleted ? reply.Result : new RedlockVote(node) { IsUnknown = true, Error = error };
    }

    /// <summary>Waits until a majority has agreed, or until a majority is no longer possible.</summary>
    private async Task<bool> HasMajorityAsync<T>(IEnumerable<Task<T>> replies, Func<T, bool> agrees)
    {
        var missing = (Nodes.Count / 2) + 1;
        var pending = replies.ToList();
        while (missing > 0 && missing <= pending.Count)
        {
            var reply = await Task.WhenAny(pending).ConfigureAwait(false);
            pending.Remove(reply);
            if (agrees(await reply.ConfigureAwait(false)))
            {
                missing--;
            }
        }

        return missing == 0;
    }

    /// <returns>true if the task has completed; false if the wait timed out or was cancelled.</returns>
    private async Task<bool> TryWaitAsync(Task task, TimeSpan timeout, CancellationToken cancellationToken)
    {
        await task.WaitAsync(timeout, _clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return task.IsCompleted;
    }
}
