using System.Collections.Concurrent;
using System.Globalization;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Connects to one of the independent Redis servers, checks whether it may vote, and retries releases that did not
/// reach it.
/// </summary>
/// <remarks>
/// Votes do not use <see cref="RedisDeployment"/>, which would retry them. A vote counts only in its own round, and the
/// majority compensates for a failed node.
/// <para>
/// A restarted server may have lost leases, so it must not vote for a while. The client cannot see a restart directly,
/// because it simply reconnects. However, a restart also empties the server's script cache. This class therefore loads
/// the grant script only when the server has been running for long enough. After that, it runs the script only by its
/// hash. If the server replies with NOSCRIPT, it has restarted.
/// </para>
/// Safe for concurrent use.
/// </remarks>
internal sealed class RedlockNode : IAsyncDisposable
{
    // Limits memory use during a long outage. Further leases are not released, but expire on their own.
    private const int MaxPendingReleases = 1000;

    private static readonly RedisScript s_grantScript = RedisScript.Load<RedlockNode>("redlock-grant");
    private static readonly RedisScript s_releaseScript = RedisScript.Load<RedlockNode>("redlock-release");
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromMilliseconds(200);

    private readonly ConfigurationOptions _options;
    private readonly RedlockOptions _redlock;
    private readonly ConcurrentDictionary<string, string> _processes;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly string _grant;
    private readonly CancellationTokenSource _stopping = new();
    private readonly TaskCompletionSource _firstContact = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ConcurrentDictionary<(string Resource, string Owner), PendingRelease> _pendingReleases = new();
    private readonly Task _admission;
    private volatile ConnectionMultiplexer? _connection;
    private volatile Voter? _voter;
    private volatile Exception _unavailableReason
        = new InvalidOperationException("no connection has been established yet");
    private int _unanswered;
    private long _silentSince;

    /// <param name="options">The connection options.</param>
    /// <param name="redlock">The options that all nodes share.</param>
    /// <param name="processes">
    /// Maps the run id of each server to its node name. All nodes of a provider share this dictionary, to detect
    /// whether two nodes are the same server.
    /// </param>
    /// <param name="clock">The clock.</param>
    /// <param name="logger">The logger.</param>
    public RedlockNode(
        ConfigurationOptions options,
        RedlockOptions redlock,
        ConcurrentDictionary<string, string> processes,
        TimeProvider clock,
        ILogger logger)
    {
        _options = options;
        _redlock = redlock;
        _processes = processes;
        _clock = clock;
        _logger = logger;
        Name = RedlockOptions.NameOf(options);

        // The minimum age is part of the text, so that clients with different minimum ages use different hashes.
        // Otherwise, a client could run a script that another client loaded too early.
        _grant = string.Create(
            CultureInfo.InvariantCulture,
            $"-- In the cache of a process that may vote; minimum age {MinAge.TotalMilliseconds:0} "
            + $"ms.\n{s_grantScript.Text}");
        _admission = Background.Run(() => KeepAdmittedAsync(_stopping.Token));
    }

    /// <summary>Gets the address, <c>host:port</c>.</summary>
    public string Name { get; }

    /// <summary>Gets a task that completes when the first connection attempt has ended, successfully or not.</summary>
    public Task FirstContact => _firstContact.Task;

    /// <summary>Gets a value indicating whether the node may vote.</summary>
    public bool IsReady => _voter is not null;

    /// <summary>Gets the connection; null until the first successful attempt.</summary>
    public IConnectionMultiplexer? Connection => _connection;

    private TimeSpan MinAge => _redlock.RestartedNodes == RestartedNodes.StayOut ? _redlock.MaxTtl : TimeSpan.Zero;

    /// <summary>
    /// Requests a lease from the node. The caller must report the result to <see cref="OnAnswer"/>. If
    /// <see cref="ReleaseAsync"/> is called later, the node processes it after this request.
    /// </summary>
    /// <param name="keys">The keys of the lease and its last fencing token.</param>
    /// <param name="arguments">The owner, the TTL and the fencing token.</param>
    /// <param name="unavailableReason">The reason why the node cannot vote; null if the request was sent.</param>
    /// <returns>The reply; null if the node cannot vote.</returns>
    public Task<RedisResult>? Grant(RedisKey[] keys, RedisValue[] arguments, out Exception? unavailableReason)
    {
        var now = _clock.GetTimestamp();
        if (Volatile.Read(ref _unanswered) == 0)
        {
            Volatile.Write(ref _silentSince, now);
        }

        var silence = _clock.GetElapsedTime(Volatile.Read(ref _silentSince), now);
        var voter = _voter;
        unavailableReason = FindUnavailableReason(voter, silence);
        if (unavailableReason is not null)
        {
            return null;
        }

        Interlocked.Increment(ref _unanswered);
        return voter!.Database.ScriptEvaluateAsync(voter.Grant, keys, arguments, CommandFlags.DemandMaster);
    }

    /// <summary>Reports the result of a <see cref="Grant"/> request.</summary>
    /// <param name="error">The exception; null if the node replied.</param>
    public void OnAnswer(Exception? error)
    {
        if (error is null or RedisServerException)
        {
            Volatile.Write(ref _silentSince, _clock.GetTimestamp());
        }

        Interlocked.Decrement(ref _unanswered);
        if (error is not null && RedisScript.IsUnknown(error) && _voter is { } voter)
        {
            _unavailableReason = new InvalidOperationException("it has restarted, and its uptime is not known yet");
            _voter = null;
            voter.Restarted.TrySetResult();
        }
    }

    /// <summary>Releases the lease on this node if the owner holds it there.</summary>
    /// <param name="keys">The keys of the lease and its last fencing token.</param>
    /// <param name="arguments">
    /// The owner, the fencing token, the channel for waiters, and whether the caller failed to get a majority.
    /// </param>
    /// <param name="ttl">The remaining TTL of the lease.</param>
    /// <returns>
    /// true if the node replied; otherwise, false. The release is then retried when the node is available again, unless
    /// the lease has expired by then.
    /// </returns>
    public async Task<bool> ReleaseAsync(RedisKey[] keys, RedisValue[] arguments, TimeSpan ttl)
    {
        try
        {
            var connection = _connection;
            if (connection is { IsConnected: true })
            {
                var primary = new RedisPrimary(() => connection, () => _options);
                await primary.EvaluateAsync(s_releaseScript, keys, arguments).ConfigureAwait(false);
                return true;
            }
        }
        catch (Exception e)
        {
            _logger.LogDebug(e, "The lease {Resource} could not be released on {Node} yet.", keys[0], Name);
        }

        if (_pendingReleases.Count < MaxPendingReleases)
        {
            var pending = new PendingRelease(keys, arguments, ttl, _clock.GetTimestamp());
            _pendingReleases[(keys[0]!, arguments[0]!)] = pending;
        }

        return false;
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _admission.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _voter = null;
        _unavailableReason = new ObjectDisposedException(nameof(RedlockProvider));
        _firstContact.TrySetResult();
        if (_connection is { } connection)
        {
            try
            {
                // Let pending releases finish, unless the node does not respond.
                await connection.CloseAsync(allowCommandsToComplete: connection.IsConnected)
                    .WaitAsync(_redlock.NodeTimeout, _clock)
                    .ConfigureAwait(false);
            }
            catch (TimeoutException)
            {
                await connection.CloseAsync(allowCommandsToComplete: false).ConfigureAwait(false);
            }
        }

        _stopping.Dispose();
    }

    private Exception? FindUnavailableReason(Voter? voter, TimeSpan silence)
    {
        if (voter is null)
        {
            return _unavailableReason;
        }

        if (!voter.Connection.IsConnected)
        {
            return new RedisConnectionException(
                ConnectionFailureType.UnableToConnect,
                CommandFlags.None,
                "not connected");
        }

        if (silence > _redlock.NodeTimeout)
        {
            return new TimeoutException($"no reply for {silence.TotalMilliseconds:0} ms");
        }

        return null;
    }

    private async Task KeepAdmittedAsync(CancellationToken stopping)
    {
        var wasReady = true;
        while (!stopping.IsCancellationRequested)
        {
            var pause = s_retryInterval;
            try
            {
                var connection = _connection ??= await ConnectAsync().ConfigureAwait(false);
                var (voter, wait) = await AdmitAsync(connection, stopping).ConfigureAwait(false);
                if (voter is not null)
                {
                    _voter = voter;
                    _firstContact.TrySetResult();
                    _logger.Log(wasReady ? LogLevel.Debug : LogLevel.Information, "The lock node {Node} votes.", Name);
                    wasReady = true;
                    RetryPendingReleases();
                    await voter.Restarted.Task.WaitAsync(stopping).ConfigureAwait(false);
                    continue;
                }

                pause = wait;
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                _unavailableReason = e;
            }
            catch (OperationCanceledException)
            {
                return;
            }

            _firstContact.TrySetResult();
            _logger.Log(
                wasReady ? LogLevel.Warning : LogLevel.Debug,
                "The lock node {Node} does not vote: {Reason}",
                Name,
                _unavailableReason.Message);
            wasReady = false;
            await Task.Delay(pause, _clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task<ConnectionMultiplexer> ConnectAsync()
    {
        var connection = await ConnectionAttempt.ConnectAsync(_options).ConfigureAwait(false);
        connection.ConnectionRestored += (_, _) => RetryPendingReleases();
        return connection;
    }

    /// <summary>
    /// Loads the grant script if the server has been running for long enough to vote. Otherwise, returns the time to
    /// wait.
    /// </summary>
    private async Task<(Voter? Voter, TimeSpan Wait)> AdmitAsync(
        ConnectionMultiplexer connection,
        CancellationToken stopping)
    {
        // This connection never reconnects, so all its commands reach the same server process.
        var options = _options.Clone();
        options.AbortOnConnectFail = true;

        // Replace the copied reconnect policy, which would confuse this connection's sockets with those of the
        // permanent connection.
        FastReconnectPolicy.Use(options, route: null);
        options.ReconnectRetryPolicy = new NeverReconnect();
        options.ConfigurationChannel = "";
        var once = await ConnectionAttempt.ConnectAsync(options, stopping).ConfigureAwait(false);
        await using var onceScope = once.ConfigureAwait(false);
        var server = once.GetServer(_options.EndPoints[0]);
        if (server.IsReplica)
        {
            throw new InvalidOperationException("it is a replica, but a node must be an independent server");
        }

        var sections = await server.InfoAsync("server").WaitAsync(_redlock.NodeTimeout, _clock, stopping)
            .ConfigureAwait(false);
        var info = sections.SelectMany(section => section).ToDictionary(StringComparer.Ordinal);
        var first = _processes.GetOrAdd(info["run_id"], Name);
        if (first != Name)
        {
            throw new InvalidOperationException(
                $"it is the same server as {first}; {nameof(RedlockOptions)}.{nameof(RedlockOptions.Nodes)} must "
                + "contain different servers");
        }

        // The server reports its uptime in whole seconds, so the actual uptime may be up to a second shorter.
        var age = TimeSpan.FromSeconds(long.Parse(info["uptime_in_seconds"], CultureInfo.InvariantCulture));
        var left = MinAge == TimeSpan.Zero ? TimeSpan.Zero : MinAge + TimeSpan.FromSeconds(1) - age;
        if (left > TimeSpan.Zero)
        {
            _unavailableReason = new InvalidOperationException(
                $"it started {age.TotalSeconds:0} s ago and may not vote for another {left.TotalSeconds:0.#} s"
                + $" ({nameof(RedlockOptions)}.{nameof(RedlockOptions.MaxTtl)})");
            return (null, left < s_retryInterval ? s_retryInterval : left);
        }

        var grant = await server.ScriptLoadAsync(_grant).WaitAsync(_redlock.NodeTimeout, _clock, stopping)
            .ConfigureAwait(false);
        return (new Voter(connection, connection.GetDatabase(), grant), TimeSpan.Zero);
    }

    private void RetryPendingReleases()
    {
        foreach (var (key, pending) in _pendingReleases)
        {
            if (_pendingReleases.TryRemove(key, out _) && _clock.GetElapsedTime(pending.Since) < pending.Ttl)
            {
                _ = Background.Start(
                    () => ReleaseAsync(
                        pending.Keys,
                        pending.Arguments,
                        pending.Ttl - _clock.GetElapsedTime(pending.Since)));
            }
        }
    }

    /// <summary>A server process that may vote, with the hash of the grant script that was loaded there.</summary>
    private sealed record Voter(IConnectionMultiplexer Connection, IDatabase Database, byte[] Grant)
    {
        public TaskCompletionSource Restarted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    private sealed record PendingRelease(RedisKey[] Keys, RedisValue[] Arguments, TimeSpan Ttl, long Since);

    private sealed class NeverReconnect : IReconnectRetryPolicy
    {
        public bool ShouldRetry(long currentRetryCount, int timeElapsedMillisecondsSinceLastRetry) => false;
    }
}
