using System.Net;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Regularly asks one node for its view of the cluster. Each node has its own connection, so that a frozen node does
/// not delay the others.
/// </summary>
internal sealed class ClusterNodeMonitor : IAsyncDisposable
{
    // A node that takes longer counts as unavailable. On a busy machine, even a healthy node needs some time to answer.
    private static readonly TimeSpan s_replyTimeout = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_alivePeriod = TimeSpan.FromSeconds(1);

    private readonly ClusterFollower _cluster;
    private readonly BackgroundWork _watching;
    private volatile bool _isAnswering;
    private long _answeredAt;
    private string? _lastProblem;

    public ClusterNodeMonitor(ClusterFollower cluster, EndPoint node, ConfigurationOptions options)
    {
        _cluster = cluster;
        Link = new NodeLink(node, reachedAt: null, options, s_replyTimeout);
        _watching = new(this, WatchAsync);
        _watching.Start();
    }

    public EndPoint Node => Link.Node;

    public NodeLink Link { get; }

    /// <summary>Gets a value indicating whether the node answered the last request, less than a second ago.</summary>
    public bool IsAlive
        => _isAnswering && _cluster.Clock.GetElapsedTime(Volatile.Read(ref _answeredAt)) < s_alivePeriod;

    /// <summary>Gets the slots that the node was sending to another node at its last report.</summary>
    public IReadOnlyList<int> MovingSlots { get; private set; } = [];

    public bool HasAnswered => Volatile.Read(ref _answeredAt) != 0;

    /// <summary>
    /// Returns true if this error differs from the previous one. Callers use this to log each error only once.
    /// </summary>
    public bool IsNewProblem(string refusal) => Interlocked.Exchange(ref _lastProblem, refusal) != refusal;

    public async ValueTask DisposeAsync()
    {
        await _watching.DisposeAsync().ConfigureAwait(false);
        await Link.DisposeAsync().ConfigureAwait(false);
    }

    private async Task WatchAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            var refreshRequested = _cluster.RefreshRequested;
            try
            {
                var view = await ClusterView.ReadWithTimesAsync(Link, _cluster.Clock, stopping).ConfigureAwait(false);
                Volatile.Write(ref _answeredAt, _cluster.Clock.GetTimestamp());
                _isAnswering = true;
                _lastProblem = null;
                MovingSlots = view.Self.MovingSlots;
                _cluster.Apply(this, view);
            }
            catch (Exception) when (stopping.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e)
            {
                var wasAnswering = _isAnswering;
                _isAnswering = false;
                _cluster.OnNodeFailed(this, e, wasAnswering);
            }

            await Task.WhenAny(refreshRequested, Task.Delay(_cluster.PollInterval, _cluster.Clock, stopping))
                .ConfigureAwait(false);
        }
    }
}
