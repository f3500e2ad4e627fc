using System.Net;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Tracks the shards of a Redis Cluster, including the primary and the slots of each shard. Safe for concurrent use.
/// </summary>
/// <remarks>
/// The follower polls every node with <c>CLUSTER NODES</c> on its own connection, and applies each report as soon as it
/// arrives. Normally, it polls four times a second. After a node fails or redirects a command, it polls forty times a
/// second for a few seconds.
/// <para>
/// <c>CLUSTER SHARDS</c> and <c>CLUSTER SLOTS</c> lack the configuration epoch. If two nodes claim a slot, only the
/// epoch shows which one serves it; see <see cref="SlotClaims"/>.
/// </para>
/// <para>
/// A replica that takes over the slots of its primary becomes the new primary of the same shard.
/// <see cref="ConnectionMigration"/> then moves the connections to it. Any other node that receives its first slots
/// becomes a new shard.
/// </para>
/// </remarks>
internal sealed class ClusterFollower : IAsyncDisposable
{
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan s_fastPollInterval = TimeSpan.FromMilliseconds(25);
    private static readonly TimeSpan s_fastPollPeriod = TimeSpan.FromSeconds(5);

    // Many commands can fail at the same time, and each failure requests a refresh of all nodes.
    private static readonly TimeSpan s_minRefreshInterval = TimeSpan.FromMilliseconds(10);

    // The time to wait for more reports. The first one may come from a node that was cut off from the others and has
    // outdated data.
    private static readonly TimeSpan s_firstReportsTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_staleTimeout = TimeSpan.FromSeconds(10);

    private readonly ConfigurationOptions _options;
    private readonly ILogger<ClusterFollower> _logger;
    private readonly HashSet<EndPoint> _seeds;
    private readonly Lock _lock = new();
    private readonly long _startedAt;
    private readonly Dictionary<EndPoint, ClusterNodeMonitor> _monitors = [];
    private readonly Dictionary<EndPoint, long> _lastListedAt = [];
    private readonly Dictionary<string, EndPoint> _addresses = new(StringComparer.Ordinal);
    private readonly HashSet<string> _reporters = new(StringComparer.Ordinal);
    private readonly SlotClaims _claims;

    // Maps the ID of each primary and replica to its shard.
    private readonly Dictionary<string, ClusterShard> _shardOfNode = new(StringComparer.Ordinal);
    private readonly List<ClusterShard> _allShards = [];
    private readonly TaskCompletionSource _topologyReady = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private ClusterShard?[] _shardOfSlot = new ClusterShard?[KeySlot.Count];
    private IReadOnlyList<ClusterShard> _shards = [];
    private readonly ChangeSignal _refreshRequested = new();
    private readonly ChangeSignal _slotMapChanged = new();
    private long _refreshRequestedAt;
    private bool _isSlotMapStale = true;
    private bool _isStopped;
    private volatile string? _refusal;
    private volatile string? _unavailableReason;

    /// <summary>Initializes a new instance, and starts to poll the nodes.</summary>
    /// <param name="options">The addresses of some nodes, and the credentials.</param>
    /// <param name="logger">The logger.</param>
    public ClusterFollower(
        ConfigurationOptions options,
        ILogger<ClusterFollower> logger,
        TimeProvider clock)
    {
        Clock = clock;
        _startedAt = clock.GetTimestamp();
        _claims = new SlotClaims(clock);
        _options = options;
        _logger = logger;
        _seeds = [.. options.EndPoints];
        lock (_lock)
        {
            foreach (var seed in _seeds)
            {
                _monitors.Add(seed, new ClusterNodeMonitor(this, seed, options));
            }
        }
    }

    /// <summary>Gets a task that completes when the slots are known and all shards are connected.</summary>
    public Task TopologyReady => _topologyReady.Task;

    /// <summary>Gets the shards that have slots, in the order of their discovery.</summary>
    public IReadOnlyList<ClusterShard> Shards => Volatile.Read(ref _shards);

    /// <summary>Gets a task that completes when a slot moves to another shard.</summary>
    public Task SlotMapChanged => _slotMapChanged.Next;

    /// <summary>Gets the slots that are moving to another shard key by key.</summary>
    public IReadOnlyList<int> MovingSlots
    {
        get
        {
            lock (_lock)
            {
                var slots = _monitors.Values
                    .Where(monitor => monitor.IsAlive)
                    .SelectMany(monitor => monitor.MovingSlots);
                return [.. slots.Distinct().Order()];
            }
        }
    }

    public ClusterReplicas Replicas { get; } = new();

    public TimeProvider Clock { get; }

    /// <summary>
    /// Gets the last error that prevented the follower from reading a node's state; null if there was none or the slots
    /// are known. The usual cause is a missing permission.
    /// </summary>
    public string? Refusal => _topologyReady.Task.IsCompleted ? null : _refusal;

    /// <summary>Gets the reason why a node did not answer; null if all nodes have answered so far.</summary>
    public string? UnavailableReason => _unavailableReason;

    /// <summary>Gets a task that completes when all nodes must be polled immediately.</summary>
    internal Task RefreshRequested => _refreshRequested.Next;

    /// <summary>Gets the time to wait before a node is polled again.</summary>
    internal TimeSpan PollInterval
    {
        get
        {
            var requestedAt = Volatile.Read(ref _refreshRequestedAt);
            var isRecent = requestedAt > 0 && Clock.GetElapsedTime(requestedAt) < s_fastPollPeriod;
            return isRecent ? s_fastPollInterval : s_pollInterval;
        }
    }

    /// <summary>Returns the shard that serves a slot; null if it is not known.</summary>
    public ClusterShard? ShardOf(int slot) => Volatile.Read(ref _shardOfSlot)[slot];

    /// <summary>Polls all nodes immediately, and then more often than usual for a few seconds.</summary>
    public void Refresh()
    {
        lock (_lock)
        {
            if (_refreshRequestedAt > 0 && Clock.GetElapsedTime(_refreshRequestedAt) < s_minRefreshInterval)
            {
                return;
            }

            Volatile.Write(ref _refreshRequestedAt, Clock.GetTimestamp());
        }

        _refreshRequested.Raise();
    }

    /// <summary>Returns the slots of a shard in Redis notation, such as <c>0-5460,5462</c>.</summary>
    internal string DescribeSlotsOf(ClusterShard shard)
    {
        var shardOfSlot = Volatile.Read(ref _shardOfSlot);
        var ranges = new List<SlotRange>();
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

            ranges.Add(new SlotRange(first, slot));
        }

        return string.Join(',', ranges);
    }

    /// <summary>Returns a node's reply to a command that returns text, such as <c>INFO</c>.</summary>
    /// <exception cref="RedisUnavailableException">The node did not answer.</exception>
    internal async Task<string> QueryAsync(EndPoint node, object[] command, CancellationToken cancellationToken)
    {
        ClusterNodeMonitor? monitor;
        lock (_lock)
        {
            monitor = _monitors.GetValueOrDefault(node);
        }

        try
        {
            if (monitor is null)
            {
                throw new IOException($"{EndPointCollection.ToString(node)} is not a known node of the cluster.");
            }

            var reply = await monitor.Link.ExecuteAsync(cancellationToken, command).ConfigureAwait(false);
            return (string)reply!;
        }
        catch (Exception e) when (e is IOException or TimeoutException)
        {
            throw new RedisUnavailableException(e);
        }
    }

    /// <summary>Called when a node has sent a report.</summary>
    internal void Apply(ClusterNodeMonitor monitor, ClusterView view)
    {
        if (view.Nodes is [{ Slots.Count: 0 }])
        {
            // The node has left the cluster, or has not joined it yet. Its own reports must not keep it in the list of
            // known nodes.
            return;
        }

        Replicas.Apply(view);
        lock (_lock)
        {
            if (_isStopped)
            {
                return;
            }

            _refusal = null;
            _reporters.Add(view.ReporterId);
            _isSlotMapStale |= _claims.Apply(view);
            UpdateNodes(monitor, view);
            RemoveStaleNodes();
            if (_isSlotMapStale && HasEnoughReports(view))
            {
                RebuildSlotMap();
                _isSlotMapStale = false;
            }
        }
    }

    /// <summary>Called when a node does not answer or replies with an error.</summary>
    internal void OnNodeFailed(ClusterNodeMonitor monitor, Exception failure, bool wasAnswering)
    {
        // Errors such as LOADING and BUSY are temporary, so they are not logged here.
        var isRejected = failure is RedisServerException && RedisFailure.Of(failure) == RedisFailureKind.Final;
        if (failure is FormatException || isRejected)
        {
            var text = $"{EndPointCollection.ToString(monitor.Node)} answers '{failure.Message}'";
            if (monitor.IsNewProblem(text))
            {
                _logger.LogError(
                    "Could not read the state of the cluster: {Refusal}. "
                    + "The user needs permission for CLUSTER NODES, TIME and INFO, see docs/guides/cluster.md.",
                    text);
            }

            _refusal = text;
            return;
        }

        _unavailableReason = failure.Message;

        // If the node has answered before, its TLS settings are correct. It is frozen, or it failed during the
        // handshake.
        if (failure is TlsMismatchException && !monitor.HasAnswered && monitor.IsNewProblem(failure.Message))
        {
            _logger.LogError("Could not connect to a node of the cluster: {Reason}", failure.Message);
        }

        if (wasAnswering)
        {
            _logger.LogDebug(
                failure,
                "The cluster node {Node} does not answer.",
                EndPointCollection.ToString(monitor.Node));
            Refresh();
        }
    }

    public async ValueTask DisposeAsync()
    {
        List<ClusterNodeMonitor> monitors;
        lock (_lock)
        {
            if (_isStopped)
            {
                return;
            }

            _isStopped = true;
            monitors = [.. _monitors.Values];
        }

        await Task.WhenAll(monitors.Select(monitor => monitor.DisposeAsync().AsTask())).ConfigureAwait(false);
        await Task.WhenAll(_allShards.Select(shard => shard.DisposeAsync().AsTask())).ConfigureAwait(false);
    }

    private bool HasEnoughReports(ClusterView view)
        => _topologyReady.Task.IsCompleted
            || _shards.Count > 0
            || _reporters.Count > view.Nodes.Count / 2
            || Clock.GetElapsedTime(_startedAt) > s_firstReportsTimeout;

    /// <summary>Updates the address of each node and the shard of each replica.</summary>
    private void UpdateNodes(ClusterNodeMonitor monitor, ClusterView view)
    {
        var now = Clock.GetTimestamp();
        foreach (var node in view.Nodes.Where(node => !node.IsUnknown))
        {
            UpdateNode(node, now);
        }

        _lastListedAt[monitor.Node] = now;
        foreach (var replica in view.Nodes.Where(node => node.PrimaryId is not null))
        {
            // The reporting node may not know yet that the replica was promoted.
            var isPromoted = _shardOfNode.TryGetValue(replica.Id, out var own) && own.PrimaryId == replica.Id;
            if (!isPromoted && _shardOfNode.TryGetValue(replica.PrimaryId!, out var shard))
            {
                _shardOfNode[replica.Id] = shard;
            }
        }
    }

    private void UpdateNode(ClusterNodeState node, long now)
    {
        var address = node.Address!;

        // Prefer the address that a node reports for itself, because other nodes may still have an old one.
        if (node.IsSelf || !_addresses.ContainsKey(node.Id))
        {
            _isSlotMapStale |= _addresses.TryGetValue(node.Id, out var before) && !before.Equals(address);
            _addresses[node.Id] = address;
        }

        _lastListedAt[address] = now;
        if (!_monitors.ContainsKey(address))
        {
            _monitors.Add(address, new ClusterNodeMonitor(this, address, _options));
        }
    }

    /// <summary>Removes nodes that have been missing from all reports for some time.</summary>
    private void RemoveStaleNodes()
    {
        foreach (var (node, monitor) in _monitors)
        {
            var missingFor = Clock.GetElapsedTime(_lastListedAt.GetValueOrDefault(node));
            if (!_seeds.Contains(node) && missingFor > s_staleTimeout)
            {
                _monitors.Remove(node);
                _ = Background.Run(() => monitor.DisposeAsync().AsTask());
            }
        }
    }

    /// <summary>Assigns the slots to shards, and updates the primary of each shard.</summary>
    private void RebuildSlotMap()
    {
        UpdateShards();

        var before = _shardOfSlot;
        var after = new ClusterShard?[KeySlot.Count];
        for (var slot = 0; slot < after.Length; slot++)
        {
            after[slot] = ChooseShard(slot, before[slot]);
        }

        Volatile.Write(ref _shardOfSlot, after);

        var serving = _allShards.FindAll(shard => Array.IndexOf(after, shard) >= 0);
        foreach (var emptied in _shards.Except(serving))
        {
            var timesEmptied = ++emptied.TimesEmptied;
            _ = Background.Run(() => CloseIfEmptyAsync(emptied, timesEmptied));
        }

        Volatile.Write(ref _shards, serving);
        if (!before.SequenceEqual(after))
        {
            _slotMapChanged.Raise();
        }

        var isConnected = _shards.Count > 0 && _shards.All(shard => shard.Connected.IsCompleted);
        if (isConnected && _topologyReady.TrySetResult())
        {
            FailoverMetrics.Begin();
        }
    }

    /// <summary>Makes each node that serves slots the primary of a shard.</summary>
    private void UpdateShards()
    {
        var owners = Enumerable.Range(0, KeySlot.Count)
            .Select(_claims.OwnerOf)
            .OfType<string>()
            .ToHashSet(StringComparer.Ordinal);
        foreach (var owner in owners)
        {
            if (!_addresses.TryGetValue(owner, out var address))
            {
                continue;
            }

            var shard = _shardOfNode.GetValueOrDefault(owner);
            if (shard is null || (shard.PrimaryId != owner && owners.Contains(shard.PrimaryId)))
            {
                AddShard(owner, address);
            }
            else if (shard.PrimaryId != owner || !address.Equals(shard.Route.Primary))
            {
                var former = _monitors.GetValueOrDefault(shard.Route.Primary!);
                shard.Follow(owner, address, isFormerAlive: former is { IsAlive: true });
            }
        }
    }

    private void AddShard(string primaryId, EndPoint address)
    {
        var shard = new ClusterShard(this, _allShards.Count, primaryId, address, _options, _logger);
        _shardOfNode[primaryId] = shard;
        _allShards.Add(shard);
        _logger.LogInformation(
            "{Primary} is the primary of shard {Shard}.",
            EndPointCollection.ToString(address),
            shard.Index + 1);
        _ = shard.Connected.ContinueWith(_ => OnShardConnected(), TaskScheduler.Default);
    }

    private ClusterShard? ChooseShard(int slot, ClusterShard? previous)
    {
        var owner = _claims.OwnerOf(slot);
        if (owner is null || !_shardOfNode.TryGetValue(owner, out var shard))
        {
            return previous;
        }

        // Keep the previous shard until the new one is connected. The previous shard refuses commands for a moved slot,
        // and the library retries them, so nothing is lost.
        return shard.Connected.IsCompleted || previous is null ? shard : previous;
    }

    /// <summary>
    /// Closes the connections to a shard that has lost its last slot, after its commands have had time to finish. If
    /// its nodes get slots later, they become a new shard.
    /// </summary>
    private async Task CloseIfEmptyAsync(ClusterShard shard, int timesEmptied)
    {
        await Task.Delay(s_staleTimeout, Clock).ConfigureAwait(false);
        lock (_lock)
        {
            // If the shard was emptied again in the meantime, the later call closes it.
            if (_isStopped || _shards.Contains(shard) || shard.TimesEmptied != timesEmptied)
            {
                return;
            }

            foreach (var node in _shardOfNode.Where(entry => entry.Value == shard).ToList())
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
