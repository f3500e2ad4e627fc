using System.Net;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Lets the concurrent writes to one primary share a <c>WAIT</c> command, which follows them in the same round trip.
/// It never retries a write. Safe for concurrent use.
/// </summary>
/// <remarks>
/// <c>WAIT</c> covers only the writes of its own connection. A batch and its <c>WAIT</c> therefore use one connection
/// that never reconnects. If that connection is lost between them, the wait fails.
/// </remarks>
internal sealed class SharedWait : IAsyncDisposable
{
    private static readonly TimeSpan s_connectPeriod = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan s_reconnectDelay = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan s_observeInterval = TimeSpan.FromSeconds(1);

    private readonly RedisPrimary _primary;
    private readonly DurableWriterOptions _options;
    private readonly ReceiptAudit? _audit;
    private readonly CancellationToken _stopped;
    private readonly Batcher<RedisPrimary, WriteAttempt> _batcher;
    private readonly Task _observing;

#pragma warning disable CA2213 // Batches that arrive after the disposal still acquire it, and it has no wait handle.
    private readonly SemaphoreSlim _connectionLock = new(1);
#pragma warning restore CA2213
    private WaitConnection? _connection;
    private bool _isAudited;
    private (EndPoint Node, string History, ReplicaAckPolicy Policy)? _lastServer;

    /// <param name="primary">The primary that receives the writes.</param>
    /// <param name="options">The options of the <see cref="DurableWriter"/>.</param>
    /// <param name="audit">Looks for lost commits on each new connection; null for no audit.</param>
    /// <param name="stopped">
    /// The token that is cancelled before <see cref="DisposeAsync"/> is called, so that queued writes fail.
    /// </param>
    public SharedWait(RedisPrimary primary, DurableWriterOptions options, ReceiptAudit? audit, CancellationToken stopped)
    {
        _primary = primary;
        _options = options;
        _audit = audit;
        _stopped = stopped;
        _batcher = new(static _ => 0, batch => UseConnectionAsync(() => SendAndWaitAsync(batch))) { MaxItems = options.MaxBatch };
        _observing = Background.Start(() => Loop.EveryAsync(
            s_observeInterval,
            primary.Clock,
            () => UseConnectionAsync(ObserveAsync),
            primary.Source.ReportFailure,
            stopped));
    }

    /// <summary>Queues a write. Its <see cref="WriteAttempt.Outcome"/> completes after the wait.</summary>
    public void Add(WriteAttempt attempt) => _batcher.Add(_primary, attempt);

    public async ValueTask DisposeAsync()
    {
        await _observing.ConfigureAwait(false);
        await UseConnectionAsync(DisconnectAsync).ConfigureAwait(false);
    }

    private static bool BreaksConnection(Exception? failure)
        => failure is not (null or RedisServerException)
            && RedisFailure.Of(failure) != RedisFailureKind.Final
            && !RedisFailure.IsOnOtherNode(failure);

    private static async ValueTask<bool> NeedsWaitAsync(List<WriteAttempt> batch, Task sending)
    {
        if (batch.Exists(static attempt => attempt.IsUnchanged is null))
        {
            return true;
        }

        await sending.ConfigureAwait(false);
        return batch.Exists(static attempt => !attempt.HasWrittenNothing && !attempt.Outcome.Task.IsFaulted);
    }

    private async Task UseConnectionAsync(Func<ValueTask> useAsync)
    {
        await _connectionLock.WaitAsync(CancellationToken.None).ConfigureAwait(false);
        try
        {
            await useAsync().ConfigureAwait(false);
        }
        finally
        {
            _connectionLock.Release();
        }
    }

    private async ValueTask SendAndWaitAsync(List<WriteAttempt> batch)
    {
        var connection = await PrepareAsync(batch).ConfigureAwait(false);

        // Attempts that were refused or cancelled in the meantime must not be sent.
        batch.RemoveAll(static attempt => attempt.Outcome.Task.IsCompleted);
        if (connection is null || batch.Count == 0)
        {
            return;
        }

        var sending = Task.WhenAll(batch.ConvertAll(attempt => attempt.SendAsync(connection.Dedicated)));
        var needsWait = await NeedsWaitAsync(batch, sending).ConfigureAwait(false);
        var acknowledgement = needsWait ? await connection.WaitAsync(batch, sending).ConfigureAwait(false) : default;
        var failures = await sending.ConfigureAwait(false);
        batch.ForEach(attempt => attempt.Complete(acknowledgement));

        if (acknowledgement.Failure is not null || Array.Exists(failures, BreaksConnection))
        {
            await DisconnectAsync().ConfigureAwait(false);
            await Task.Delay(s_reconnectDelay, _primary.Clock, _stopped).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Connects, and refuses the attempts that cannot be sent. Returns null if there is no connection.</summary>
    private async ValueTask<WaitConnection?> PrepareAsync(List<WriteAttempt> batch)
    {
        try
        {
            _stopped.ThrowIfCancellationRequested();
            batch.ForEach(RefuseIfTooOld);
            if (batch.TrueForAll(static attempt => attempt.Outcome.Task.IsCompleted))
            {
                return null;
            }

            var connection = await ConnectAsync().ConfigureAwait(false);
            foreach (var attempt in batch.Where(static attempt => attempt.NeedsFsync))
            {
                if (await connection.FindMissingFsyncSupportAsync().ConfigureAwait(false) is { } missing)
                {
                    attempt.Fail(new DurabilityNotSupportedException(Durability.Fsync, missing));
                }
            }

            return connection;
        }
        catch (Exception e)
        {
            batch.ForEach(attempt => attempt.Fail(AsNotSent(e)));
            await DisconnectAsync().ConfigureAwait(false);
            return null;
        }
    }

    // Without this, writes would accumulate while the primary does not answer.
    private void RefuseIfTooOld(WriteAttempt attempt)
    {
        if (_primary.Clock.GetElapsedTime(attempt.RequestedAt) >= _options.RetryTimeout + _options.AcknowledgeTimeout)
        {
            attempt.Fail(new RedisUnavailableException(new TimeoutException("The write waited too long behind other writes.")));
        }
    }

    /// <summary>Converts a failure to connect, so that it does not count as the lost reply of a write.</summary>
    private Exception AsNotSent(Exception failure)
    {
        if (_stopped.IsCancellationRequested)
        {
            return new ObjectDisposedException(nameof(DurableWriter));
        }

        return RedisFailure.Of(failure) == RedisFailureKind.Final
            ? failure
            : RedisFailure.NotConnected(failure.Message, failure);
    }

    private async ValueTask ObserveAsync()
    {
        if (_connection is { IsMissingReplica: true } && !await _connection.TryObserveAsync().ConfigureAwait(false))
        {
            await DisconnectAsync().ConfigureAwait(false);
        }

        if (NeedsAudit())
        {
            // An idle instance would otherwise notice a loss only at its next write, when the receipts may have expired.
            await DisconnectAsync().ConfigureAwait(false);
            await ConnectAsync().ConfigureAwait(false);
        }
    }

    private bool NeedsAudit()
    {
        if (_isAudited && _connection is { Dedicated.IsConnected: true } && _connection.Node.Equals(_primary.KnownEndPoint))
        {
            return false;
        }

        return _audit?.HasReceiptsOn(_primary) == true && _primary.Guard is not { IsStandby: true } && _primary.Connection.IsConnected;
    }

    private async ValueTask<WaitConnection> ConnectAsync()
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
                s_connectPeriod,
                _stopped).ConfigureAwait(false);
            var policy = await FindAckPolicyAsync(opened).ConfigureAwait(false);
            _connection = new WaitConnection(
                _primary,
                opened,
                policy,
                _options.AcknowledgeTimeout,
                capabilities.HasRole);
            _isAudited = false;
        }

        if (!_isAudited && _audit is not null)
        {
            _isAudited = await _audit.TryCompareAsync(_primary, _connection.Dedicated).ConfigureAwait(false);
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
        // Behind a single address, only the replication ID shows that another server has taken over.
        var replication = _primary.Route is null ? await opened.TryReadReplicationAsync().ConfigureAwait(false) : null;
        var history = replication?.Id ?? _lastServer?.History ?? "";
        if (_lastServer is not { } last || !last.Node.Equals(opened.Node))
        {
            last = (opened.Node, history, new ReplicaAckPolicy(_options, _primary.Clock));
        }

        last.Policy.OnReconnected(isPromoted: history != last.History && replication?.SecondId == last.History);
        _lastServer = (opened.Node, history, last.Policy);
        return last.Policy;
    }
}
