using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>
/// Waits until a server in the standby region has replicated a write. <c>WAIT</c> does not report which replicas have acknowledged the
/// write. This class therefore reads the primary's offset after the write, and waits until a replica in the standby region has reached it.
/// Replicas report their offsets once a second, but immediately if a <c>WAIT</c> asks for more replicas than exist. Concurrent writers
/// share the same queries. Safe for concurrent use.
/// </summary>
/// <param name="primary">The primary that receives the writes.</param>
/// <param name="standby">The standby region.</param>
/// <param name="timeout">The maximum time to wait for an acknowledgement.</param>
internal sealed class StandbyAcknowledger(RedisPrimary primary, RegionDefinition standby, TimeSpan timeout)
    : IStandbyAcknowledger
{
    private const int MoreReplicasThanExist = 99;
    private const int WaitMilliseconds = 20;

    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(5);

    private readonly Lock _lock = new();
    private readonly List<Waiter> _waiters = [];
    private readonly CancellationTokenSource _stopping = new();
    private Task? _running;
    private DedicatedConnection? _infoConnection;
    private DedicatedConnection? _waitConnection;
    private Task? _pendingWait;

    public Task<bool> WaitAsync(CancellationToken cancellationToken)
        => WaitAsync(isAttachedOnly: false, cancellationToken);

    public async Task EnsureAttachedAsync(CancellationToken cancellationToken)
    {
        bool isAttached;
        try
        {
            isAttached = await WaitAsync(isAttachedOnly: true, cancellationToken).ConfigureAwait(false);
        }
        catch (RedisOutcomeUnknownException e)
        {
            // Nothing has been written yet, so the outcome is known.
            throw new RedisUnavailableException(e.InnerException ?? e);
        }

        if (!isAttached)
        {
            throw new RedisUnavailableException(
                new RegionException($"No server in the standby region '{standby.Name}' replicates from the primary."));
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        Task? running;
        lock (_lock)
        {
            running = _running;
        }

        await (running ?? Task.CompletedTask).ConfigureAwait(false);
        await DisconnectAsync().ConfigureAwait(false);
        _stopping.Dispose();
    }

    private Task<bool> WaitAsync(bool isAttachedOnly, CancellationToken cancellationToken)
    {
        var waiter = new Waiter(isAttachedOnly);
        lock (_lock)
        {
            ObjectDisposedException.ThrowIf(_stopping.IsCancellationRequested, this);
            _waiters.Add(waiter);
            _running ??= Background.Run(RunAsync);
        }

        return waiter.Completion.Task.WaitAsync(cancellationToken);
    }

    private async Task RunAsync()
    {
        while (true)
        {
            List<Waiter> waiters;
            lock (_lock)
            {
                if (_waiters.Count == 0)
                {
                    _running = null;
                    return;
                }

                // Excludes callers that arrive during the query, because their writes may be newer than its result.
                waiters = [.. _waiters];
            }

            try
            {
                _stopping.Token.ThrowIfCancellationRequested();
                await ConnectAsync().ConfigureAwait(false);
                CompleteWaiters(waiters, await ReadReplicationAsync().ConfigureAwait(false));
                RequestOffsets();
                await Task.Delay(s_pollInterval, _stopping.Token).ConfigureAwait(false);
            }
            catch (Exception e)
            {
                foreach (var waiter in waiters)
                {
                    Exception failure = _stopping.IsCancellationRequested
                        ? new ObjectDisposedException(nameof(DurableWriter))
                        : new RedisOutcomeUnknownException(e);
                    Remove(waiter);
                    waiter.Completion.TrySetException(failure);
                }

                await DisconnectAsync().ConfigureAwait(false);
            }
        }
    }

    private async Task<ReplicationInfo> ReadReplicationAsync()
    {
        var reply = await _infoConnection!.Database.ExecuteAsync("INFO", "replication").ConfigureAwait(false);
        var info = ReplicationInfo.Parse((string)reply!);
        if (!info.IsPrimary)
        {
            throw new RedisConnectionException(
                ConnectionFailureType.SocketClosed, CommandFlags.None, "The primary has changed.");
        }

        return info;
    }

    /// <summary>Makes the replicas report their offsets, which they do as soon as a <c>WAIT</c> starts.</summary>
    private void RequestOffsets()
    {
        // Sending a second WAIT before the first one returns would not be faster.
        if (_pendingWait is { IsCompleted: false })
        {
            return;
        }

        _pendingWait = _waitConnection!.Database.ExecuteAsync("WAIT", MoreReplicasThanExist, WaitMilliseconds).Observed();
    }

    private void CompleteWaiters(List<Waiter> waiters, ReplicationInfo info)
    {
        // Null if no server in the standby region is attached.
        var standbyOffset = info.InSync
            .Where(replica => replica.Node is not null && standby.HasServer(replica.Node))
            .Max(replica => (long?)replica.Offset);
        foreach (var waiter in waiters)
        {
            waiter.Target ??= info.Offset;
            var isSatisfied = waiter.IsAttachedOnly ? standbyOffset is not null : standbyOffset >= waiter.Target;
            if (isSatisfied || waiter.IsAttachedOnly || Stopwatch.GetElapsedTime(waiter.Since) > timeout)
            {
                Remove(waiter);
                waiter.Completion.TrySetResult(isSatisfied);
            }
        }
    }

    private void Remove(Waiter waiter)
    {
        lock (_lock)
        {
            _waiters.Remove(waiter);
        }
    }

    private async Task ConnectAsync()
    {
        if (_infoConnection is { } current && (!current.IsConnected || !current.Node.Equals(primary.EndPoint)))
        {
            await DisconnectAsync().ConfigureAwait(false);
        }

        _infoConnection ??= await OpenAsync("standby-positions").ConfigureAwait(false);
        _waitConnection ??= await OpenAsync("standby-questions").ConfigureAwait(false);

        Task<DedicatedConnection> OpenAsync(string purpose)
            => primary.OpenDedicatedAsync(purpose, TimeSpan.FromSeconds(1), timeout, _stopping.Token);
    }

    private async Task DisconnectAsync()
    {
        DedicatedConnection?[] connections = [_infoConnection, _waitConnection];
        _infoConnection = null;
        _waitConnection = null;
        _pendingWait = null;
        foreach (var connection in connections.OfType<DedicatedConnection>())
        {
            await connection.DisposeAsync().ConfigureAwait(false);
        }
    }

    private sealed class Waiter(bool isAttachedOnly)
    {
        public bool IsAttachedOnly => isAttachedOnly;

        public long Since { get; } = Stopwatch.GetTimestamp();

        public TaskCompletionSource<bool> Completion { get; } =
            new(TaskCreationOptions.RunContinuationsAsynchronously);

        /// <summary>Gets or sets the offset that the standby must acknowledge; null until the primary has replied.</summary>
        public long? Target { get; set; }
    }
}
