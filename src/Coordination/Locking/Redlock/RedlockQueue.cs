using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Keeps a <see cref="RedlockQueue"/> for each lease that callers in this process are waiting for. Safe for concurrent
/// use.
/// </summary>
internal sealed class RedlockQueues(IReadOnlyList<RedlockNode> nodes, TimeProvider clock, ILogger logger)
{
    // Keep the subscriptions for a while after the last caller has left, because another caller often follows soon.
    private static readonly TimeSpan s_linger = TimeSpan.FromSeconds(5);

    private readonly Dictionary<string, RedlockQueue> _queues = new(StringComparer.Ordinal);
    private readonly Lock _lock = new();

    /// <summary>
    /// Returns true if callers are already waiting for the lease. A new caller must then wait behind them.
    /// </summary>
    public bool IsAwaited(string resource)
    {
        lock (_lock)
        {
            return _queues.TryGetValue(resource, out var queue) && queue.Callers > 0;
        }
    }

    /// <summary>
    /// Adds a caller to the queue for a lease. Each caller must call <see cref="Leave"/> when it no longer waits.
    /// </summary>
    public RedlockQueue Join(string resource)
    {
        lock (_lock)
        {
            if (!_queues.TryGetValue(resource, out var queue) || queue.Ended is not null)
            {
                queue = new RedlockQueue(resource, nodes, logger, formerEnded: queue?.Ended ?? Task.CompletedTask);
                _queues[resource] = queue;
            }

            queue.Callers++;
            return queue;
        }
    }

    public void Leave(RedlockQueue queue)
    {
        lock (_lock)
        {
            if (--queue.Callers == 0)
            {
                _ = Background.Start(() => EndAsync(queue));
            }
        }
    }

    private async Task EndAsync(RedlockQueue queue)
    {
        await Task.Delay(s_linger, clock).ConfigureAwait(false);
        lock (_lock)
        {
            if (queue.Callers > 0 || queue.Ended is not null)
            {
                return;
            }

            queue.Ended = queue.UnsubscribeAsync();
        }

        await queue.Ended.ConfigureAwait(false);
        lock (_lock)
        {
            if (_queues.GetValueOrDefault(queue.Resource) == queue)
            {
                _queues.Remove(queue.Resource);
            }
        }

        queue.Dispose();
    }
}

/// <summary>
/// The callers in this process that are waiting for a lease. Only the first one sends requests to the nodes, because
/// split votes are less likely with fewer competitors. The nodes notify this caller when the lease is released.
/// </summary>
internal sealed class RedlockQueue : IDisposable
{
    private readonly IReadOnlyList<RedlockNode> _nodes;
    private readonly ILogger _logger;
    private readonly RedisChannel _channel;
    private readonly List<(ISubscriber Subscriber, Action<RedisChannel, RedisValue> Handler)> _subscriptions = [];
    private readonly Lock _lock = new();
    private readonly HashSet<int> _released = [];
    private TaskCompletionSource _wake = new();
    private int _awaited;

    /// <param name="resource">The name of the lease.</param>
    /// <param name="nodes">The nodes.</param>
    /// <param name="logger">The logger.</param>
    /// <param name="formerEnded">
    /// A task that completes when the previous queue for this lease has unsubscribed. Unsubscribing any later would
    /// also end the new subscriptions.
    /// </param>
    public RedlockQueue(string resource, IReadOnlyList<RedlockNode> nodes, ILogger logger, Task formerEnded)
    {
        Resource = resource;
        _nodes = nodes;
        _logger = logger;
        _channel = Channel(resource);
        Subscribed = SubscribeAsync(formerEnded);
    }

    public string Resource { get; }

    /// <summary>Gets the semaphore that a caller holds while it is the one that sends requests to the nodes.</summary>
    public SemaphoreSlim Turn { get; } = new(1, 1);

    /// <summary>Gets or sets the number of callers. Guarded by the lock of <see cref="RedlockQueues"/>.</summary>
    public int Callers { get; set; }

    /// <summary>
    /// Gets or sets a task that completes when the queue has unsubscribed; null while the queue is in use. Guarded by
    /// the lock of <see cref="RedlockQueues"/>.
    /// </summary>
    public Task? Ended { get; set; }

    /// <summary>Gets a task that completes when all available nodes can report releases. It never fails.</summary>
    public Task Subscribed { get; }

    /// <summary>Returns the channel on which nodes report releases.</summary>
    public static RedisChannel Channel(string resource) => RedisChannel.Literal($"redlock-free:{resource}");

    /// <summary>Marks the start of an attempt. <see cref="WaitAsync"/> counts the releases since then.</summary>
    public void BeginAttempt()
    {
        lock (_lock)
        {
            _released.Clear();
            _awaited = int.MaxValue;
            _wake = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }
    }

    /// <summary>
    /// Waits until the given number of nodes have reported a release since the start of the attempt, or until the
    /// timeout expires.
    /// </summary>
    public async Task WaitAsync(int releases, TimeSpan timeout, TimeProvider clock, CancellationToken cancellationToken)
    {
        Task wake;
        lock (_lock)
        {
            _awaited = releases;
            if (_released.Count >= releases)
            {
                return;
            }

            wake = _wake.Task;
        }

        await wake.WaitAsync(timeout, clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
    }

    public async Task UnsubscribeAsync()
    {
        await Subscribed.ConfigureAwait(false);
        foreach (var (subscriber, handler) in _subscriptions)
        {
            try
            {
                await subscriber.UnsubscribeAsync(_channel, handler).ConfigureAwait(false);
            }
            catch (Exception e)
            {
                _logger.LogDebug(
                    e,
                    "Could not unsubscribe from {Channel}. The subscription ends when its connection closes.",
                    _channel);
            }
        }
    }

    public void Dispose() => Turn.Dispose();

    private async Task SubscribeAsync(Task formerEnded)
    {
        await formerEnded.ConfigureAwait(false);
        var subscribing = new List<Task>();
        for (var i = 0; i < _nodes.Count; i++)
        {
            if (_nodes[i].Connection is { } connection)
            {
                var node = i;
                void Handler(RedisChannel channel, RedisValue message) => OnReleased(node);
                var subscriber = connection.GetSubscriber();
                _subscriptions.Add((subscriber, Handler));
                subscribing.Add(subscriber.SubscribeAsync(_channel, Handler));
            }
        }

        try
        {
            await Task.WhenAll(subscribing).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            // The client subscribes again when the node is available. Until then, releases on this node go unnoticed,
            // and the caller has to wait until the lease expires there.
            _logger.LogDebug(e, "Could not subscribe to the releases of {Resource} on all nodes.", Resource);
        }
    }

    private void OnReleased(int node)
    {
        lock (_lock)
        {
            _released.Add(node);
            if (_released.Count >= _awaited)
            {
                _wake.TrySetResult();
            }
        }
    }
}
