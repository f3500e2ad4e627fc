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
    // Each message contains the name of a released lease.
    private const string ReleaseChannel = "redlock-free:leases";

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
    private readonly TaskCompletionSource<bool> _firstContact = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ReleaseRetries _releases;
    private readonly Task _admission;
    private volatile ConnectionMultiplexer? _connection;
    private volatile Voter? _voter;
    private volatile Exception _unavailableReason
        = new InvalidOperationException("no connection has been established yet");
    private bool _isListening;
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
        _releases = new ReleaseRetries(clock);
        Name = RedlockOptions.NameOf(options);

        // The minimum age is part of the text, so that clients with different minimum ages use different hashes.
        // Otherwise, a client could run a script that another client loaded too early.
        _grant = string.Create(
            CultureInfo.InvariantCulture,
            $"-- In the cache of a process that may vote; minimum age {_redlock.UptimeToVote.TotalMilliseconds:0} "
            + $"ms.\n{s_grantScript.Text}");
        _admission = Background.Run(() => KeepAdmittedAsync(_stopping.Token));
    }

    /// <summary>Gets the address, <c>host:port</c>.</summary>
    public string Name { get; }

    /// <summary>Gets whether the node may vote after the first connection attempt.</summary>
    public Task<bool> FirstContact => _firstContact.Task;

    /// <summary>Gets a value indicating whether the node may vote.</summary>
    public bool IsReady => _voter is not null;

    /// <summary>Gets the connection; null until the first successful attempt.</summary>
    public IConnectionMultiplexer? Connection => _connection;

    /// <summary>
    /// Runs <c>redlock-grant.lua</c> on the node. Never throws. If <see cref="ReleaseAsync"/> is called later, the node processes
    /// it after this request.
    /// </summary>
    public async Task<RedlockVote> VoteAsync(RedisKey[] keys, RedisValue[] arguments)
    {
        if (Volatile.Read(ref _unanswered) == 0)
        {
            EndSilence();
        }

        var voter = _voter;
        if (FindUnavailableReason(voter) is { } reason)
        {
            return new RedlockVote(this) { Error = reason };
        }

        Interlocked.Increment(ref _unanswered);
        try
        {
            var reply = await voter!.Connection.GetDatabase()
                .ScriptEvaluateAsync(voter.Grant, keys, arguments, CommandFlags.DemandMaster)
                .ConfigureAwait(false);
            EndSilence();
            return RedlockVote.Read(this, reply);
        }
        catch (RedisServerException e)
        {
            EndSilence();
            if (RedisScript.IsUnknown(e) && _voter is { } restarted)
            {
                _unavailableReason = new InvalidOperationException("it has restarted, and its uptime is not known yet");
                _voter = null;
                restarted.Restarted.TrySetResult();
            }

            return new RedlockVote(this) { Error = e };
        }
        catch (Exception e)
        {
            return new RedlockVote(this) { Error = e, IsUnknown = true };
        }
        finally
        {
            Interlocked.Decrement(ref _unanswered);
        }
    }

    /// <summary>Releases the lease on this node if the caller holds it there.</summary>
    /// <param name="waiter">The caller.</param>
    /// <param name="hadMajority">true to wake other waiters; false to restore the previous fencing token.</param>
    /// <returns>true if the node replied; false if the release is retried in the background.</returns>
    public Task<bool> ReleaseAsync(LeaseWaiter waiter, bool hadMajority)
    {
        RedisValue[] arguments = [waiter.Owner, waiter.FencingToken, ReleaseChannel, !hadMajority];
        return _releases.RunAsync(() => TryReleaseAsync(waiter.Keys, arguments), waiter.Options.Ttl);
    }

    /// <summary>Subscribes once, so that releases on this node wake the waiters. Never throws.</summary>
    public async Task ListenAsync(RedlockWaiters waiters)
    {
        if (_connection is not { } connection || Interlocked.Exchange(ref _isListening, true))
        {
            return;
        }

        try
        {
            await connection.GetSubscriber()
                .SubscribeAsync(RedisChannel.Literal(ReleaseChannel), (_, resource) => waiters.WakeFirst(resource!))
                .ConfigureAwait(false);

            // A lease may have been released before the subscription was active.
            waiters.WakeAll();
        }
        catch (Exception e)
        {
            // The client subscribes again when the node is available.
            _logger.LogDebug(e, "Could not subscribe to the releases on {Node}.", Name);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _admission.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _voter = null;
        _unavailableReason = new ObjectDisposedException(nameof(RedlockProvider));
        _firstContact.TrySetResult(IsReady);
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

    private async Task<bool> TryReleaseAsync(RedisKey[] keys, RedisValue[] arguments)
    {
        if (_connection is not { IsConnected: true } connection)
        {
            // A disposed provider stops retrying.
            return _stopping.IsCancellationRequested;
        }

        try
        {
            var primary = new RedisPrimary(() => connection, () => _options);
            await primary.EvaluateAsync(s_releaseScript, keys, arguments).ConfigureAwait(false);
            return true;
        }
        catch (Exception e)
        {
            _logger.LogDebug(e, "The lease {Resource} could not be released on {Node} yet.", keys[0], Name);
            return false;
        }
    }

    private void EndSilence() => Volatile.Write(ref _silentSince, _clock.GetTimestamp());

    private Exception? FindUnavailableReason(Voter? voter)
    {
        if (voter is null)
        {
            return _unavailableReason;
        }

        if (!voter.Connection.IsConnected)
        {
            return RedisFailure.NotConnected(
                "not connected");
        }

        var silence = _clock.GetElapsedTime(Volatile.Read(ref _silentSince));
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
                _connection ??= await ConnectionAttempt.ConnectAsync(_options, CancellationToken.None).ConfigureAwait(false);
                var (voter, wait) = await AdmitAsync(_connection, stopping).ConfigureAwait(false);
                if (voter is not null)
                {
                    _voter = voter;
                    _firstContact.TrySetResult(IsReady);
                    _logger.Log(wasReady ? LogLevel.Debug : LogLevel.Information, "The lock node {Node} votes.", Name);
                    wasReady = true;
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

            _firstContact.TrySetResult(IsReady);
            _logger.Log(
                wasReady ? LogLevel.Warning : LogLevel.Debug,
                "The lock node {Node} does not vote: {Reason}",
                Name,
                _unavailableReason.Message);
            wasReady = false;
            await Task.Delay(pause, _clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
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

        var age = TimeSpan.FromSeconds(long.Parse(info["uptime_in_seconds"], CultureInfo.InvariantCulture));
        var left = _redlock.UptimeToVote - age;
        if (left > TimeSpan.Zero)
        {
            _unavailableReason = new InvalidOperationException(
                $"it started {age.TotalSeconds:0} s ago and may not vote for another {left.TotalSeconds:0.#} s"
                + $" ({nameof(RedlockOptions)}.{nameof(RedlockOptions.MaxTtl)})");
            return (null, left < s_retryInterval ? s_retryInterval : left);
        }

        var grant = await server.ScriptLoadAsync(_grant).WaitAsync(_redlock.NodeTimeout, _clock, stopping)
            .ConfigureAwait(false);
        return (new Voter(connection, grant), TimeSpan.Zero);
    }

    /// <summary>A server process that may vote, with the hash of the grant script that was loaded there.</summary>
    private sealed record Voter(IConnectionMultiplexer Connection, byte[] Grant)
    {
        public TaskCompletionSource Restarted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    private sealed class NeverReconnect : IReconnectRetryPolicy
    {
        public bool ShouldRetry(long currentRetryCount, int timeElapsedMillisecondsSinceLastRetry) => false;
    }
}
