using System.Net;
using System.Threading.Channels;
using AspireRedis.Coordination.Connection;
using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Sends the durable writes of one shard in groups, in the order of arrival. While one group waits for the replicas,
/// new writes are collected for the next.
/// </summary>
internal sealed class CommitQueue : IAsyncDisposable
{
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan s_observeInterval = TimeSpan.FromSeconds(1);

    private readonly RedisPrimary _primary;
    private readonly DurableWriterOptions _options;
    private readonly CancellationToken _stopped;
    private readonly Func<RedisKey, CommitQueue>? _queueOf;
    private readonly Channel<DurableWrite> _queue;
    private readonly List<DurableWrite> _group = [];
    private readonly Task _sending;
    private CommitConnection? _connection;
    private (EndPoint Node, string History, ReplicaAckPolicy Policy)? _lastServer;

    /// <param name="primary">The primary that receives the writes.</param>
    /// <param name="options">The options of the <see cref="DurableWriter"/>.</param>
    /// <param name="stopped">
    /// The token that is cancelled before <see cref="DisposeAsync"/> is called, so that queued writes fail.
    /// </param>
    /// <param name="queueOf">
    /// A function that returns the queue of the shard that now contains a key; null without a cluster.
    /// </param>
    public CommitQueue(
        RedisPrimary primary,
        DurableWriterOptions options,
        CancellationToken stopped,
        Func<RedisKey, CommitQueue>? queueOf = null)
    {
        _primary = primary;
        _options = options;
        _stopped = stopped;
        _queueOf = queueOf;

        // Without a limit, writes would accumulate while the primary does not answer. Continuations run synchronously,
        // so an idle queue sends a write on the caller's thread.
        _queue = Channel.CreateBounded<DurableWrite>(new BoundedChannelOptions(options.MaxBatch * 16)
        {
            SingleReader = true,
            AllowSynchronousContinuations = true,
        });
        _sending = Background.Start(SendAsync);
    }

    /// <summary>
    /// Adds a write to the queue, and waits if the queue is full. <see cref="DurableWrite.Completion"/> provides the
    /// result.
    /// </summary>
    public async ValueTask AddAsync(DurableWrite write, CancellationToken cancellationToken)
    {
        try
        {
            await _queue.Writer.WriteAsync(write, cancellationToken).ConfigureAwait(false);
        }
        catch (ChannelClosedException)
        {
            write.Fail(new ObjectDisposedException(nameof(DurableWriter)));
        }
    }

    public async ValueTask DisposeAsync()
    {
        _queue.Writer.TryComplete();
        await _sending.ConfigureAwait(false);
    }

    private async Task SendAsync()
    {
        while (_group.Count > 0 || await WaitForWritesAsync().ConfigureAwait(false))
        {
            FillGroup();
            try
            {
                _stopped.ThrowIfCancellationRequested();
                await CommitAsync().ConfigureAwait(false);
                if (_group.Count > 0)
                {
                    await Task.Delay(s_retryInterval, _primary.Clock, _stopped).ConfigureAwait(false);
                    _group.RemoveAll(TryMoveToOtherShard);
                }
            }
            catch (Exception e)
            {
                // The loop must continue after any error. Otherwise, later writes would wait forever.
                FailGroup(e);
            }
        }

        await DisconnectAsync().ConfigureAwait(false);
    }

    /// <returns>false if the queue was closed.</returns>
    private ValueTask<bool> WaitForWritesAsync()
    {
        var arrival = _queue.Reader.WaitToReadAsync(CancellationToken.None);
        if (arrival.IsCompleted || _connection is not { IsMissingReplica: true })
        {
            return arrival;
        }

        return ObserveReplicasUntilAsync(arrival.AsTask());
    }

    private async ValueTask<bool> ObserveReplicasUntilAsync(Task<bool> arrival)
    {
        while (_connection is { IsMissingReplica: true } connection)
        {
            await ((Task)arrival).WaitAsync(s_observeInterval, _primary.Clock)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (arrival.IsCompleted)
            {
                break;
            }

            if (!await connection.TryObserveAsync().ConfigureAwait(false))
            {
                await DisconnectAsync().ConfigureAwait(false);
            }
        }

        return await arrival.ConfigureAwait(false);
    }

    private void FillGroup()
    {
        // The group may still contain writes that must be retried. They stay in front of the new ones.
        while (_group.Count < _options.MaxBatch && _queue.Reader.TryRead(out var write))
        {
            if (write.Age < _options.RetryTimeout + _options.AcknowledgeTimeout)
            {
                _group.Add(write);
            }
            else
            {
                var timeout = new TimeoutException("The write waited too long behind other writes.");
                write.Fail(new RedisUnavailableException(timeout));
            }
        }
    }

    private void FailGroup(Exception cause)
    {
        foreach (var write in _group)
        {
            Exception failure = _stopped.IsCancellationRequested
                ? new ObjectDisposedException(nameof(DurableWriter))
                : new RedisOutcomeUnknownException(cause);
            write.Fail(failure);
        }

        _group.Clear();
    }

    /// <summary>Moves a write to another shard's queue if its slot has moved to that shard.</summary>
    /// <returns>false if the slot has not moved.</returns>
    private bool TryMoveToOtherShard(DurableWrite write)
    {
        if (_queueOf?.Invoke(write.Key) is not { } other || other == this)
        {
            return false;
        }

        _ = other.AddAsync(write, CancellationToken.None).AsTask();
        return true;
    }

    /// <summary>Sends the group and waits for the replicas. Writes that must be retried stay in the group.</summary>
    private async Task CommitAsync()
    {
        _group.RemoveAll(static write => write.IsCancelled);
        if (_group.Count == 0)
        {
            return;
        }

        try
        {
            var connection = await ConnectAsync(_options.RetryTimeout - _group[0].Age).ConfigureAwait(false);

            // Connecting can take as long as a failover or a switchover, and callers may have cancelled in the
            // meantime.
            _group.RemoveAll(static write => write.IsCancelled);
            await RefuseUnsupportedAsync(connection).ConfigureAwait(false);
            if (_group.Count == 0)
            {
                return;
            }

            var round = new CommitRound(_primary, connection, _options, _group);
            var isReusable = await round.RunAsync().ConfigureAwait(false);
            if (isReusable)
            {
                return;
            }
        }
        catch (Exception e) when (!_stopped.IsCancellationRequested)
        {
            _primary.ReportFailure(e);

            // The group has not been sent yet.
            _group.RemoveAll(write => write.TryFail(e, _primary.Route, _options.RetryTimeout));
        }

        await DisconnectAsync().ConfigureAwait(false);
    }

    private async ValueTask<CommitConnection> ConnectAsync(TimeSpan timeout)
    {
        if (_primary.Route?.DedicatedGate is { } gate)
        {
            await gate.WaitAsync(_stopped).ConfigureAwait(false);
        }

        // The shared connection notices a new primary first. The old primary would refuse the writes, or accept them
        // and lose them later.
        if (_connection is not null && !_connection.Node.Equals(_primary.EndPoint))
        {
            await DisconnectAsync().ConfigureAwait(false);
        }

        if (_connection is null)
        {
            var capabilities = await _primary.CapabilitiesAsync(_stopped).ConfigureAwait(false);
            var opened = await _primary.OpenDedicatedAsync(
                "durable-writer",
                2 * _options.AcknowledgeTimeout,
                timeout,
                _stopped).ConfigureAwait(false);
            var policy = await FindAckPolicyAsync(opened).ConfigureAwait(false);
            _connection = new CommitConnection(
                _primary,
                opened,
                policy,
                _options.AcknowledgeTimeout,
                capabilities.HasRole);
        }

        return _connection;
    }

    private async ValueTask DisconnectAsync()
    {
        if (_connection is { } connection)
        {
            _connection = null;
            await connection.DisposeAsync().ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Returns the policy for a primary. A new connection to the same primary keeps the policy. The policy remembers
    /// replicas that have disconnected from the primary, because one of them may have been promoted.
    /// </summary>
    private async Task<ReplicaAckPolicy> FindAckPolicyAsync(DedicatedConnection opened)
    {
        var replication = _primary.Source is null ? await TryReadReplicationAsync(opened).ConfigureAwait(false) : null;
        var history = replication?.Id ?? _lastServer?.History ?? "";
        if (_lastServer is not { } last || !last.Node.Equals(opened.Node))
        {
            last = (opened.Node, history, new ReplicaAckPolicy(_options, _primary.Clock));
        }

        last.Policy.OnReconnected(isPromoted: history != last.History && replication?.SecondId == last.History);
        _lastServer = (opened.Node, history, last.Policy);
        return last.Policy;
    }

    private static async Task<ReplicationInfo?> TryReadReplicationAsync(DedicatedConnection connection)
    {
        var reading = connection.Database.ExecuteAsync("INFO", "replication");
        await ((Task)reading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!reading.IsCompletedSuccessfully)
        {
            return null;
        }

        var info = await reading.ConfigureAwait(false);
        return ReplicationInfo.Parse((string?)info ?? "");
    }

    /// <summary>
    /// Makes writes at level <see cref="Durability.Fsync"/> fail if the server does not support this level.
    /// </summary>
    private async ValueTask RefuseUnsupportedAsync(CommitConnection connection)
    {
        if (_group.Exists(NeedsFsync) && await connection.FindMissingFsyncSupportAsync().ConfigureAwait(false) is { } missing)
        {
            foreach (var write in _group.Where(NeedsFsync))
            {
                write.Fail(new DurabilityNotSupportedException(Durability.Fsync, missing));
            }

            _group.RemoveAll(NeedsFsync);
        }

        static bool NeedsFsync(DurableWrite write) => write.Durability == Durability.Fsync;
    }
}
