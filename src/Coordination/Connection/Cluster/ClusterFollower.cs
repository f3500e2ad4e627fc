using System.Net;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>Tracks the shards of a Redis Cluster, including the primary and the slots of each shard. Safe for concurrent use.</summary>
/// <remarks>
/// The follower polls every node with <c>CLUSTER NODES</c> on its own connection, and applies each report as soon as it arrives. Normally,
/// it polls four times a second. After a node fails or redirects a command, it polls forty times a second for a few seconds.
/// <para>
/// <c>CLUSTER SHARDS</c> and <c>CLUSTER SLOTS</c> lack the configuration epoch. If two nodes claim a slot, only the epoch shows which one
/// serves it; see <see cref="SlotClaims"/>.
/// </para>
/// <para>
/// A replica that takes over the slots of its primary becomes the new primary of the same shard. <see cref="ConnectionMigration"/> then
/// moves the connections to it. Any other node that receives its first slots becomes a new shard.
/// </para>
/// </remarks>
internal sealed class ClusterFollower : IAsyncDisposable
{
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan s_fastPollInterval = TimeSpan.FromMilliseconds(25);
    private static readonly TimeSpan s_fastPollPeriod = TimeSpan.FromSeconds(5);
    // Many commands can fail at the same time, and each failure requests a refresh of all nodes.
    private static readonly TimeSpan s_minRefreshInterval = TimeSpan.FromMilliseconds(10);
    // The time to wait for more reports. The first one may come from a node that was cut off from the others and has outdated data.
    private static readonly TimeSpan s_others = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_forgotten = TimeSpan.FromSeconds(10);

    private readonly ConfigurationOptions _options;
    private readonly ILogger<ClusterFollower> _logger;
    private readonly ForcedFailover? _forced;
    private readonly HashSet<EndPoint> _seeds;
    private readonly Lock _lock = new();
    private readonly long _began;
    private readonly Dictionary<EndPoint, ClusterNodeMonitor> _watches = [];
    private readonly Dictionary<EndPoint, long> _namedAt = [];
    private readonly Dictionary<string, EndPoint> _addresses = new(StringComparer.Ordinal);
    // Maps the ID of each replica to its primary, and to whether the replica is considered down.
    private readonly Dictionary<string, (string PrimaryId, bool IsFailed)> _following = new(StringComparer.Ordinal);
    private readonly HashSet<string> _reporters = new(StringComparer.Ordinal);
    private readonly SlotClaims _claims;
    // Maps the ID of each primary and replica to its shard.
    private readonly Dictionary<string, ClusterShard> _shardOfNode = new(StringComparer.Ordinal);
    private readonly List<ClusterShard> _found = [];
    private readonly TaskCompletionSource _topologyReady = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private ClusterShard?[] _shardOfSlot = new ClusterShard?[KeySlot.Count];
    private IReadOnlyList<ClusterShard> _shards = [];
    private TaskCompletionSource _refreshRequested = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private TaskCompletionSource _slotMapChanged = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _refreshRequestedAt;
    private bool _isDue = true;
    private bool _isStopped;
    private volatile string? _refusal;
    private volatile string? _unavailableReason;

    /// <summary>Initializes a new instance, and starts to poll the nodes.</summary>
    /// <param name="options">The addresses of some nodes, and the credentials.</param>
    /// <param name="logger">The logger.</param>
    /// <param name="forcesFailover">true to use <see cref="ForcedFailover"/>.</param>
    public ClusterFollower(ConfigurationOptions options, ILogger<ClusterFollower> logger, bool forcesFailover, TimeProvider clock)
    {
        (Clock, _began, _claims, Replicas) = (clock, clock.GetTimestamp(), new(clock), new(clock));
        _options = options;
        _logger = logger;
        _forced = forcesFailover ? new ForcedFailover(this, logger) : null;
        _seeds = [.. options.EndPoints];
        lock (_lock)
        {
            foreach (var seed in _seeds)
            {
                _watches.Add(seed, new ClusterNodeMonitor(this, seed, options));
            }
        }
    }

    /// <summary>Gets a task that completes when the slots are known and all shards are connected.</summary>
    public Task TopologyReady => _topologyReady.Task;

    /// <summary>Gets the shards that have slots, in the order of their discovery.</summary>
    public IReadOnlyList<ClusterShard> Shards => Volatile.Read(ref _shards);

    /// <summary>Gets a task that completes when a slot moves to another shard.</summary>
    public Task SlotMapChanged => Volatile.Read(ref _slotMapChanged).Task;

    /// <summary>Gets the slots that are moving to another shard key by key.</summary>
    public IReadOnlyList<int> MovingSlots
    {
        get
        {
            lock (_lock)
            {
                return [.. _watches.Values.Where(w => w.IsAlive).SelectMany(w => w.MovingSlots).Distinct().Order()];
            }
        }
    }

    public ClusterReplicas Replicas { get; }

    public TimeProvider Clock { get; }

    /// <summary>
    /// Gets the last error that prevented the follower from reading a node's state; null if there was none or the slots are known. The
    /// usual cause is a missing permission.
    /// </summary>
    public string? Refusal => _topologyReady.Task.IsCompleted ? null : _refusal;

    /// <summary>Gets the reason why a node did not answer; null if all nodes have answered so far.</summary>
    public string? UnavailableReason => _unavailableReason;

    /// <summary>Gets a task that completes when all nodes must be polled immediately.</summary>
    internal Task RefreshRequested
    {
        get
        {
            lock (_lock)
            {
                return _refreshRequested.Task;
            }
        }
    }

    /// <summary>Gets the time to wait before a node is polled again.</summary>
    internal TimeSpan PollInterval
        => Volatile.Read(ref _refreshRequestedAt) is > 0 and var at && Clock.GetElapsedTime(at) < s_fastPollPeriod
            ? s_fastPollInterval : s_pollInterval;

    /// <summary>Returns the shard that serves a slot; null if it is not known.</summary>
    public ClusterShard? ShardOf(int slot) => Volatile.Read(ref _shardOfSlot)[slot];

    /// <summary>Polls all nodes immediately, and then more often than usual for a few seconds.</summary>
    public void Refresh()
    {
        TaskCompletionSource hurried;
        lock (_lock)
        {
            if (_refreshRequestedAt > 0 && Clock.GetElapsedTime(_refreshRequestedAt) < s_minRefreshInterval)
            {
                return;
            }
            Volatile.Write(ref _refreshRequestedAt, Clock.GetTimestamp());
            hurried = _refreshRequested;
            _refreshRequested = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }
        hurried.TrySetResult();
    }

    /// <summary>Returns the slots of a shard in Redis notation, such as <c>0-5460,5462</c>.</summary>
    internal string DescribeSlotsOf(ClusterShard shard)
    {
        var shardOfSlot = Volatile.Read(ref _shardOfSlot);
        var ranges = new List<string>();
        for (var slot = 0; slot < KeySlot.Count; slot++)
        {
            if (shardOfSlot[slot] != shard)
            {
                continue;
            }
            var first = slot;
            while (slot + 1 < KeySlot.Count && shardOfSlot[slot + 1] == shard)
            {
                slot++;
            }
            ranges.Add(first == slot ? $"{slot}" : $"{first}-{slot}");
        }
        return string.Join(',', ranges);
    }

    /// <summary>Returns a section of <c>INFO</c> from a node.</summary>
    /// <exception cref="RedisUnavailableException">The node did not answer.</exception>
    internal async Task<string> InfoAsync(EndPoint node, string section, CancellationToken cancellationToken)
    {
        ClusterNodeMonitor? watch;
        lock (_lock)
        {
            watch = _watches.GetValueOrDefault(node);
        }
        try
        {
            return (string)(await (watch ?? throw new IOException(
                $"{EndPointCollection.ToString(node)} is not a known node of the cluster."))
                .ExecuteAsync(cancellationToken, "INFO", section).ConfigureAwait(false))!;
        }
        catch (Exception e) when (e is IOException or TimeoutException)
        {
            throw new RedisUnavailableException(e);
        }
    }

    /// <summary>Returns the replicas of a primary that the latest report does not consider down.</summary>
    internal IReadOnlyList<ClusterNodeMonitor> LivingReplicasOf(string primaryId)
    {
        lock (_lock)
        {
            return [.. _following.Where(f => f.Value == (primaryId, false)).Select(f => _addresses.GetValueOrDefault(f.Key))
                .OfType<EndPoint>().Select(_watches.GetValueOrDefault).OfType<ClusterNodeMonitor>()];
        }
    }

    /// <summary>Called when a node has sent a report.</summary>
    internal void Apply(ClusterNodeMonitor watch, ClusterView view)
    {
        if (view.Nodes is [{ Slots.Count: 0 }])
        {
            // The node has left the cluster, or has not joined it yet. Its own reports must not keep it from being forgotten.
            return;
        }
        Replicas.Apply(view);
        List<ClusterNodeMonitor> gone;
        lock (_lock)
        {
            if (_isStopped)
            {
                return;
            }
            _refusal = null;
            _reporters.Add(view.ReporterId);
            _isDue |= _claims.Apply(view);
            UpdateNodes(watch, view);
            gone = RemoveStaleNodes();
            var isBelieved = _topologyReady.Task.IsCompleted || _shards.Count > 0 || _reporters.Count > view.Nodes.Count / 2
                || Clock.GetElapsedTime(_began) > s_others;
            if (_isDue && isBelieved)
            {
                RebuildSlotMap();
                _isDue = false;
            }
        }
        gone.ForEach(w => _ = w.DisposeAsync().AsTask());
    }

    /// <summary>Called when a node does not answer or replies with an error.</summary>
    internal void OnNodeFailed(ClusterNodeMonitor watch, Exception failure, bool wasAnswering)
    {
        // Errors such as LOADING and BUSY are temporary, so they are not logged here.
        if (failure is FormatException || (failure is RedisServerException && RedisFailure.Of(failure) == RedisFailureKind.Final))
        {
            var text = $"{EndPointCollection.ToString(watch.Node)} answers '{failure.Message}'";
            if (watch.IsNewProblem(text))
            {
                _logger.LogError(
                    "Could not read the state of the cluster: {Refusal}. The user needs permission for CLUSTER NODES and INFO, see docs/cluster.md.", text);
            }
            _refusal = text;
            return;
        }
        _unavailableReason = failure.Message;
        // If the node has answered before, its TLS settings are correct. It is frozen, or it failed during the handshake.
        if (failure is TlsMismatchException && !watch.HasAnswered && watch.IsNewProblem(failure.Message))
        {
            _logger.LogError("Could not connect to a node of the cluster: {Reason}", failure.Message);
        }
        if (wasAnswering)
        {
            _logger.LogDebug(failure, "The cluster node {Node} does not answer.", EndPointCollection.ToString(watch.Node));
            Refresh();
        }
        if (_forced is not null && ForcedFailover.IsRefused(failure)
            && Shards.FirstOrDefault(s => watch.Node.Equals(s.Route.Primary)) is { } shard)
        {
            _forced.Begin(shard, watch.Node);
        }
    }

    public async ValueTask DisposeAsync()
    {
        List<ClusterNodeMonitor> watches;
        lock (_lock)
        {
            if (_isStopped)
            {
                return;
            }
            _isStopped = true;
            watches = [.. _watches.Values];
        }
        await Task.WhenAll(watches.Select(w => w.DisposeAsync().AsTask())).ConfigureAwait(false);
        await Task.WhenAll(_found.Select(s => s.DisposeAsync().AsTask())).ConfigureAwait(false);
    }

    /// <summary>Updates the address of each node and the shard of each replica.</summary>
    private void UpdateNodes(ClusterNodeMonitor watch, ClusterView view)
    {
        var now = Clock.GetTimestamp();
        foreach (var node in view.Nodes.Where(n => !n.IsUnknown))
        {
            // Prefer the address that a node reports for itself, because other nodes may still have an old one.
            if (node.IsSelf || !_addresses.ContainsKey(node.Id))
            {
                _isDue |= _addresses.TryGetValue(node.Id, out var before) && !before.Equals(node.Address);
                _addresses[node.Id] = node.Address!;
            }
            _namedAt[node.Address!] = now;
            if (node.PrimaryId is { } followed)
            {
                _following[node.Id] = (followed, node.IsFailed);
            }
            else
            {
                _following.Remove(node.Id);
            }
            if (!_watches.ContainsKey(node.Address!))
            {
                _watches.Add(node.Address!, new ClusterNodeMonitor(this, node.Address!, _options));
            }
        }
        _namedAt[watch.Node] = now;
        foreach (var replica in view.Nodes.Where(n => n.PrimaryId is not null))
        {
            // Skip a node that is already a primary. The reporting node may not know about the promotion yet.
            if (_shardOfNode.TryGetValue(replica.PrimaryId!, out var shard)
                && (!_shardOfNode.TryGetValue(replica.Id, out var own) || own.PrimaryId != replica.Id))
            {
                _shardOfNode[replica.Id] = shard;
            }
        }
    }

    /// <summary>Removes nodes that have been missing from all reports for some time.</summary>
    private List<ClusterNodeMonitor> RemoveStaleNodes()
    {
        var gone = _watches.Where(w => !_seeds.Contains(w.Key) && Clock.GetElapsedTime(_namedAt.GetValueOrDefault(w.Key)) > s_forgotten)
            .ToList();
        foreach (var (node, _) in gone)
        {
            _watches.Remove(node);
        }
        return [.. gone.Select(g => g.Value)];
    }

    /// <summary>Assigns the slots to shards, and updates the primary of each shard.</summary>
    private void RebuildSlotMap()
    {
        var owners = Enumerable.Range(0, KeySlot.Count).Select(_claims.OwnerOf).OfType<string>().ToHashSet(StringComparer.Ordinal);
        foreach (var owner in owners)
        {
            if (!_addresses.TryGetValue(owner, out var address))
            {
                continue;
            }
            if (!_shardOfNode.TryGetValue(owner, out var shard) || (shard.PrimaryId != owner && owners.Contains(shard.PrimaryId)))
            {
                _shardOfNode[owner] = shard = new ClusterShard(this, _found.Count, owner, address, _options, _logger);
                _found.Add(shard);
                _logger.LogInformation("{Primary} is the primary of shard {Shard}.", EndPointCollection.ToString(address), shard.Index + 1);
                _ = shard.Connected.ContinueWith(_ => OnShardConnected(), CancellationToken.None, TaskContinuationOptions.None,
                    TaskScheduler.Default);
            }
            else if (shard.PrimaryId != owner || !address.Equals(shard.Route.Primary))
            {
                var isGivenUp = shard.Route.Primary is { } former && _watches.TryGetValue(former, out var watch) && watch.IsAlive;
                shard.Follow(owner, address, isGivenUp);
            }
        }

        var before = _shardOfSlot;
        var after = new ClusterShard?[KeySlot.Count];
        for (var slot = 0; slot < after.Length; slot++)
        {
            // Keep the previous shard until the new one is connected. The previous shard refuses commands for a moved slot, and the
            // library retries them, so nothing is lost.
            after[slot] = _claims.OwnerOf(slot) is { } owner && _shardOfNode.TryGetValue(owner, out var shard)
                && (shard.Connected.IsCompleted || before[slot] is null) ? shard : before[slot];
        }
        Volatile.Write(ref _shardOfSlot, after);
        List<ClusterShard> serving = [.. _found.Where(s => Array.IndexOf(after, s) >= 0)];
        foreach (var emptied in _shards.Except(serving))
        {
            _ = Background.Run(() => CloseIfEmptyAsync(emptied));
        }
        Volatile.Write(ref _shards, serving);
        if (!before.SequenceEqual(after))
        {
            Interlocked.Exchange(ref _slotMapChanged, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();
        }
        if (_shards.Count > 0 && _shards.All(s => s.Connected.IsCompleted))
        {
            if (_topologyReady.TrySetResult())
            {
                FailoverMetrics.Begin();
            }
        }
    }

    /// <summary>
    /// Closes the connections to a shard that has lost its last slot, after its commands have had time to finish. If its nodes get slots
    /// later, they become a new shard.
    /// </summary>
    private async Task CloseIfEmptyAsync(ClusterShard shard)
    {
        await Task.Delay(s_forgotten, Clock).ConfigureAwait(false);
        lock (_lock)
        {
            if (_isStopped || _shards.Contains(shard))
            {
                return;
            }
            foreach (var node in _shardOfNode.Where(n => n.Value == shard).ToList())
            {
                _shardOfNode.Remove(node.Key);
            }
        }
        await shard.DisposeAsync().ConfigureAwait(false);
        shard.Route.CloseDedicated();
    }

    private void OnShardConnected()
    {
        lock (_lock)
        {
            if (!_isStopped)
            {
                RebuildSlotMap();
            }
        }
    }
}
