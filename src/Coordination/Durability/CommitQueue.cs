using System.Collections.Concurrent;
using System.Net;
using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Sends the durable writes of one shard in groups, in the order of arrival. While one group waits for the replicas, the next one forms.
/// If the next group is large, a second connection sends it as soon as the primary has answered the previous group.
/// </summary>
internal sealed class CommitQueue : IAsyncDisposable
{
    // A smaller group waits until the current WAIT command has ended, because a second WAIT would cost more than it saves.
    private const int MinOverlappingGroup = 16;

    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(20);

    private readonly RedisPrimary _primary;
    private readonly DurableWriterOptions _options;
    private readonly CancellationToken _stopped;
    private readonly Func<RedisKey, CommitQueue>? _queueOf;
    private readonly ConcurrentQueue<DurableWrite> _queue = new();
    // Limits the length of the queue. Otherwise, writes would accumulate while the primary does not answer.
    private readonly SemaphoreSlim _room;
    private readonly Lock _lock = new();
    private readonly Lane[] _lanes;
    private Lane? _sending;
    private ReplicaAckPolicy? _ackPolicy;
    private TaskCompletionSource? _drained;

    /// <param name="primary">The primary that receives the writes.</param>
    /// <param name="options">The options of the <see cref="DurableWriter"/>.</param>
    /// <param name="stopped">The token that is cancelled before <see cref="DisposeAsync"/> is called, so that queued writes fail.</param>
    /// <param name="queueOf">A function that returns the queue of the shard that now contains a key; null without a cluster.</param>
    public CommitQueue(
        RedisPrimary primary, DurableWriterOptions options, CancellationToken stopped, Func<RedisKey, CommitQueue>? queueOf = null)
    {
        _queueOf = queueOf;
        _primary = primary;
        _options = options;
        _stopped = stopped;
        _room = new SemaphoreSlim(options.MaxBatch * 16);
        _lanes = [new Lane(this), new Lane(this)];
    }

    /// <summary>
    /// Adds a write to the queue, and waits if the queue is full. <see cref="DurableWrite.Completion"/> provides the result.
    /// </summary>
    public async ValueTask AddAsync(DurableWrite write, CancellationToken cancellationToken)
    {
        await _room.WaitAsync(cancellationToken).ConfigureAwait(false);
        _queue.Enqueue(write);
        CommitQueued();
    }

    public async ValueTask DisposeAsync()
    {
        // The token is already cancelled, so this call makes the queued writes fail.
        CommitQueued();
        Task? drained = null;
        lock (_lock)
        {
            if (Array.Exists(_lanes, static l => l.IsBusy))
            {
                drained = (_drained = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
            }
        }
        if (drained is not null)
        {
            await drained.ConfigureAwait(false);
        }
        foreach (var lane in _lanes)
        {
            await lane.DisconnectAsync().ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Sends the queued writes, unless another caller is already sending them. This runs on the caller's thread, so that a single write
    /// does not have to wait for another thread.
    /// </summary>
    private void CommitQueued()
    {
        // CompareExchange is a memory barrier. With a normal read, both threads could leave a new write in the queue.
        if (Interlocked.CompareExchange(ref _sending, null, null) is not null)
        {
            return;
        }
        Lane lane;
        lock (_lock)
        {
            if (_queue.IsEmpty || _sending is not null
                || Array.Find(_lanes, static l => !l.IsBusy) is not { } free
                || (Array.Exists(_lanes, static l => l.IsBusy) && _queue.Count < MinOverlappingGroup))
            {
                return;
            }
            lane = free;
            lane.IsBusy = true;
            _sending = lane;
        }
        _ = Background.Start(() => CommitQueuedAsync(lane));
    }

    /// <summary>Called when the primary has answered a lane's group, so that the next group can be sent.</summary>
    private void Answered(Lane lane)
    {
        lock (_lock)
        {
            if (_sending != lane)
            {
                return;
            }
            _sending = null;
        }
        CommitQueued();
    }

    private async Task CommitQueuedAsync(Lane lane)
    {
        var group = lane.Group;
        try
        {
            Dequeue(group, _options.MaxBatch);
            // Retry the remaining writes, together with any that have arrived in the meantime.
            while (group.Count > 0)
            {
                _stopped.ThrowIfCancellationRequested();
                // Do not send writes that their callers have cancelled.
                group.RemoveAll(static w => w.TryCancel());
                if (group.Count > 0)
                {
                    await CommitAsync(lane).ConfigureAwait(false);
                }
                if (group.Count > 0)
                {
                    lane.Acknowledged.ForEach(static w => w.Complete(here: false));
                    lane.Acknowledged.Clear();
                    Answered(lane);
                    await Task.Delay(s_pause, _primary.Clock, _stopped).ConfigureAwait(false);
                    group.RemoveAll(TryMoveToOtherShard);
                    Dequeue(group, _options.MaxBatch);
                }
            }
        }
        catch (Exception) when (_stopped.IsCancellationRequested)
        {
            Dequeue(group, int.MaxValue);
            group.ForEach(static w => w.Fail(new ObjectDisposedException(nameof(DurableWriter))));
            group.Clear();
        }
        ReleaseLane(lane);
    }

    private void ReleaseLane(Lane lane)
    {
        // Complete the last write separately. Its caller can continue on this thread, which has nothing else to do afterwards.
        var acknowledged = lane.Acknowledged;
        for (var i = 0; i < acknowledged.Count - 1; i++)
        {
            acknowledged[i].Complete(here: false);
        }
        var last = acknowledged.Count > 0 ? acknowledged[^1] : null;
        acknowledged.Clear();
        TaskCompletionSource? drained = null;
        lock (_lock)
        {
            lane.IsBusy = false;
            if (_sending == lane)
            {
                _sending = null;
            }
            if (!Array.Exists(_lanes, static l => l.IsBusy))
            {
                drained = _drained;
            }
        }
        // A write may have arrived while this lane was still marked as busy.
        CommitQueued();
        drained?.TrySetResult();
        last?.Complete(here: true);
    }

    /// <summary>Moves a write to another shard's queue if its slot has moved to that shard.</summary>
    /// <returns>false if the slot has not moved.</returns>
    private bool TryMoveToOtherShard(DurableWrite write)
    {
        if (_queueOf?.Invoke(write.Key) is not { } other || other == this)
        {
            return false;
        }
        _ = other.AddMovedAsync(write);
        return true;
    }

    private async Task AddMovedAsync(DurableWrite write)
    {
        try
        {
            await AddAsync(write, _stopped).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            write.Fail(new ObjectDisposedException(nameof(DurableWriter)));
        }
    }

    private void Dequeue(List<DurableWrite> group, int upTo)
    {
        var before = group.Count;
        while (group.Count < upTo && _queue.TryDequeue(out var write))
        {
            group.Add(write);
        }
        if (group.Count > before)
        {
            _room.Release(group.Count - before);
        }
    }

    /// <summary>Sends a lane's group and waits for the replicas. Writes that must be retried stay in the group.</summary>
    private async Task CommitAsync(Lane lane)
    {
        var group = lane.Group;
        try
        {
            var connection = await ConnectAsync(lane, _options.RetryTimeout - group[0].Age).ConfigureAwait(false);
            // Connecting can take as long as a failover or a switchover, and callers may have cancelled in the meantime.
            group.RemoveAll(static w => w.TryCancel());
            await RefuseUnsupportedAsync(connection, group).ConfigureAwait(false);
            if (group.Count == 0
                || await new CommitRound(_primary, connection, _options, group, lane.Acknowledged, lane.Answered).RunAsync()
                    .ConfigureAwait(false))
            {
                return;
            }
        }
        catch (Exception e) when (!_stopped.IsCancellationRequested)
        {
            _primary.ReportFailure(e);
            // The group has not been sent yet.
            group.RemoveAll(w => w.TryFail(e, _primary.Route, _options.RetryTimeout));
        }
        await lane.DisconnectAsync().ConfigureAwait(false);
    }

    private async ValueTask<CommitConnection> ConnectAsync(Lane lane, TimeSpan bound)
    {
        if (_primary.Route?.DedicatedGate is { } gate)
        {
            await gate.WaitAsync(_stopped).ConfigureAwait(false);
        }
        // The shared connection notices a new primary first. The old primary would refuse the writes, or accept them and lose them later.
        if (lane.Connection is { } connection && !connection.Node.Equals(_primary.EndPoint))
        {
            await lane.DisconnectAsync().ConfigureAwait(false);
        }
        if (lane.Connection is null)
        {
            var hasRole = (await _primary.CapabilitiesAsync(_stopped).ConfigureAwait(false)).HasRole;
            var opened = await _primary.OpenDedicatedAsync("durable-writer", 2 * _options.AcknowledgeTimeout, bound, _stopped)
                .ConfigureAwait(false);
            lane.Connection = new CommitConnection(opened, AckPolicyOf(opened.Node, hasRole));
        }
        return lane.Connection;
    }

    /// <summary>
    /// Returns the policy for a primary. All lanes share it until the primary changes. The policy remembers replicas that have
    /// disconnected from the primary, because one of them may have been promoted.
    /// </summary>
    private ReplicaAckPolicy AckPolicyOf(EndPoint node, bool hasRole)
    {
        lock (_lock)
        {
            if (_ackPolicy?.Node.Equals(node) != true)
            {
                _ackPolicy = new ReplicaAckPolicy(_primary.Source, node, _primary.Clock) { HasRole = hasRole };
            }
            // Another server may now use this address.
            _ackPolicy.Invalidate();
            return _ackPolicy;
        }
    }

    /// <summary>Makes writes at level <see cref="Durability.Fsync"/> fail if the server does not support this level.</summary>
    private static async Task RefuseUnsupportedAsync(CommitConnection connection, List<DurableWrite> group)
    {
        if (!group.Exists(w => w.Durability == Durability.Fsync) || await connection.MissingForFsyncAsync()
            .ConfigureAwait(false) is not { } missing)
        {
            return;
        }
        group.RemoveAll(write =>
        {
            if (write.Durability != Durability.Fsync)
            {
                return false;
            }
            write.Fail(new DurabilityNotSupportedException(Durability.Fsync, missing));
            return true;
        });
    }

    /// <summary>A connection, and the group of writes that is sent on it.</summary>
    private sealed class Lane
    {
        public Lane(CommitQueue queue) => Answered = () => queue.Answered(this);

        public bool IsBusy { get; set; }

        public CommitConnection? Connection { get; set; }

        public List<DurableWrite> Group { get; } = [];

        public List<DurableWrite> Acknowledged { get; } = [];

        /// <summary>Gets the action to call when the primary has answered the group.</summary>
        public Action Answered { get; }

        public async ValueTask DisconnectAsync()
        {
            if (Connection is { } connection)
            {
                Connection = null;
                await connection.DisposeAsync().ConfigureAwait(false);
            }
        }
    }
}
