using System.Net;
using System.Net.Sockets;

namespace AspireRedis.Topology;

/// <summary>
/// Simulates the network between two regions on one machine, with a TCP proxy for each node. Latency, bandwidth and interruptions apply to
/// all connections together. While the link is cut, data is delayed and connections stay open, as in a real network that loses packets.
/// Safe for concurrent use.
/// </summary>
internal sealed class RegionLink : IAsyncDisposable
{
    private readonly Lock _lock = new();
    private readonly Dictionary<RedisAddress, (RedisAddress At, Task Accepting)> _targets = [];
    private readonly CancellationTokenSource _stopping = new();
    private volatile TaskCompletionSource? _cut;
    private long _freeAt;

    /// <summary>Gets or sets the latency in each direction. Default zero. You can change it at any time.</summary>
    public TimeSpan Latency { get; set; }

    /// <summary>Gets or sets the total bandwidth of all connections in both directions. Null, the default, means no limit.</summary>
    public long? BytesPerSecond { get; set; }

    /// <summary>Gets a value indicating whether the link is cut.</summary>
    public bool IsCut => _cut is not null;

    /// <summary>Starts a proxy through which the other region can reach a node.</summary>
    /// <param name="target">The node's own address.</param>
    /// <param name="host">The IP address on this machine where the proxy listens. The other region must be able to reach it.</param>
    /// <param name="reachedAt">The address at which this machine reaches the node; null for the node's own address.</param>
    /// <returns>The address of the proxy.</returns>
    /// <exception cref="SocketException">This machine does not have the IP address.</exception>
    public RedisAddress Add(RedisAddress target, string host = "127.0.0.1", RedisAddress? reachedAt = null)
    {
        lock (_lock)
        {
            ObjectDisposedException.ThrowIf(_stopping.IsCancellationRequested, this);
            if (_targets.TryGetValue(target, out var known))
            {
                return known.At;
            }

            var at = new RedisAddress(host, PortAllocator.Next());
            var listener = new TcpListener(IPAddress.Parse(host), at.Port);
            listener.Start();
            _targets.Add(target, (at, AcceptAsync(listener, reachedAt ?? target, _stopping.Token)));
            return at;
        }
    }

    /// <summary>Interrupts all traffic in both directions.</summary>
    public void Cut() => Interlocked.CompareExchange(ref _cut, new(TaskCreationOptions.RunContinuationsAsynchronously), null);

    /// <summary>Restores the link, and delivers the delayed data.</summary>
    public void Heal() => Interlocked.Exchange(ref _cut, null)?.SetResult();

    /// <summary>Closes all connections and stops the proxies.</summary>
    public async ValueTask DisposeAsync()
    {
        lock (_lock)
        {
            if (_stopping.IsCancellationRequested)
            {
                return;
            }

            _stopping.Cancel();
        }

        await Task.WhenAll(_targets.Values.Select(target => target.Accepting));
        _stopping.Dispose();
        foreach (var target in _targets.Values)
        {
            PortAllocator.Release(target.At.Port);
        }
    }

    /// <summary>Waits until data that was sent at the given time can arrive, depending on latency, bandwidth and cuts.</summary>
    internal async ValueTask WaitForArrivalAsync(long sentAt, int bytes, CancellationToken cancellationToken)
    {
        var arrival = sentAt + (long)Latency.TotalMilliseconds;
        if (bytes > 0 && BytesPerSecond is { } rate)
        {
            lock (_lock)
            {
                _freeAt = Math.Max(_freeAt, Environment.TickCount64) + Math.Max(1, bytes * 1000L / rate);
                arrival = Math.Max(arrival, _freeAt);
            }
        }

        var delay = arrival - Environment.TickCount64;
        if (delay > 0)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(delay), cancellationToken);
        }

        while (_cut is { } cut)
        {
            await cut.Task.WaitAsync(cancellationToken);
        }
    }

    private async Task AcceptAsync(TcpListener listener, RedisAddress target, CancellationToken stopping)
    {
        using var listenerScope = listener;
        List<Task> connections = [];
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                var client = await listener.AcceptSocketAsync(stopping).ConfigureAwait(false);
                connections.RemoveAll(connection => connection.IsCompleted);
                connections.Add(new LinkedConnection(this, client, target).RunAsync(stopping));
            }
            catch (Exception e) when (e is SocketException or OperationCanceledException)
            {
                // The client disconnected before its connection was accepted, or the link was disposed.
            }
        }

        await Task.WhenAll(connections);
    }
}
