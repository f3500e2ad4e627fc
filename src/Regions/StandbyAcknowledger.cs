using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Coordination.Diagnostics;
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
internal sealed class StandbyAcknowledger(RedisPrimary primary, RegionDefinition standby, TimeSpan timeout) : IStandbyAcknowledger
{
    private const int MoreThanThereAre = 99;
    private const int AskMilliseconds = 20;

    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(5);

    private readonly Lock _lock = new();
    private readonly List<Waiter> _waiters = [];
    private readonly CancellationTokenSource _stopping = new();
    private Task? _running;
    private DedicatedConnection? _looking;
    private DedicatedConnection? _asking;
    private Task? _asked;

    public Task<bool> WaitAsync(CancellationToken cancellationToken) => WaitAsync(isAttachedOnly: false, cancellationToken);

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
            List<Waiter> asked;
            lock (_lock)
            {
                if (_waiters.Count == 0)
                {
                    _running = null;
                    return;
                }
                // Excludes callers that arrive during the query, because their writes may be newer than its result.
                asked = [.. _waiters];
            }
            try
            {
                _stopping.Token.ThrowIfCancellationRequested();
                await ConnectAsync().ConfigureAwait(false);
                var info = ReplicationInfo.Parse((string)(await _looking!.Database.ExecuteAsync("INFO", "replication")
                    .ConfigureAwait(false))!);
                if (!info.IsPrimary)
                {
                    throw new RedisConnectionException(ConnectionFailureType.SocketClosed, CommandFlags.None, "The primary has changed.");
                }
                Judge(asked, info);
                if (_asked is not { IsCompleted: false })
                {
                    // The replicas report their offsets as soon as WAIT starts. Sending a second WAIT before the first one returns would
                    // not be
                    // faster.
                    _asked = _asking!.Database.ExecuteAsync("WAIT", MoreThanThereAre, AskMilliseconds);
                    _ = _asked.ContinueWith(static t => t.Exception, CancellationToken.None, TaskContinuationOptions.OnlyOnFaulted,
                        TaskScheduler.Default);
                }
                await Task.Delay(s_look, _stopping.Token).ConfigureAwait(false);
            }
            catch (Exception e)
            {
                foreach (var waiter in asked)
                {
                    End(waiter, w => w.Completion.TrySetException(_stopping.IsCancellationRequested
                        ? new ObjectDisposedException(nameof(DurableWriter)) : new RedisOutcomeUnknownException(e)));
                }
                await DisconnectAsync().ConfigureAwait(false);
            }
        }
    }

    private void Judge(List<Waiter> asked, ReplicationInfo info)
    {
        var followers = info.Replicas.Where(r => r is { IsOnline: true, Node: { } node } && standby.HasServer(node)).ToList();
        var reached = followers.Count == 0 ? -1 : followers.Max(r => r.Offset);
        foreach (var waiter in asked)
        {
            waiter.Target ??= info.Offset;
            if (waiter.IsAttachedOnly)
            {
                End(waiter, w => w.Completion.TrySetResult(followers.Count > 0));
            }
            else if (reached >= waiter.Target)
            {
                End(waiter, w => w.Completion.TrySetResult(true));
            }
            else if (Stopwatch.GetElapsedTime(waiter.Since) > timeout)
            {
                End(waiter, w => w.Completion.TrySetResult(false));
            }
        }
    }

    private void End(Waiter waiter, Action<Waiter> end)
    {
        lock (_lock)
        {
            _waiters.Remove(waiter);
        }
        end(waiter);
    }

    private async Task ConnectAsync()
    {
        if (_looking is { } looking && (!looking.IsConnected || !looking.Node.Equals(primary.EndPoint)))
        {
            await DisconnectAsync().ConfigureAwait(false);
        }
        _looking ??= await primary.OpenDedicatedAsync("standby-positions", TimeSpan.FromSeconds(1), timeout, _stopping.Token)
            .ConfigureAwait(false);
        _asking ??= await primary.OpenDedicatedAsync("standby-questions", TimeSpan.FromSeconds(1), timeout, _stopping.Token)
            .ConfigureAwait(false);
    }

    private async Task DisconnectAsync()
    {
        var (looking, asking) = (_looking, _asking);
        (_looking, _asking, _asked) = (null, null, null);
        foreach (var connection in new[] { looking, asking })
        {
            if (connection is not null)
            {
                await connection.DisposeAsync().ConfigureAwait(false);
            }
        }
    }

    private sealed class Waiter(bool isAttachedOnly)
    {
        public bool IsAttachedOnly => isAttachedOnly;

        public long Since { get; } = Stopwatch.GetTimestamp();

        public TaskCompletionSource<bool> Completion { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        /// <summary>Gets or sets the offset that the standby must acknowledge; null until the primary has replied.</summary>
        public long? Target { get; set; }
    }
}
