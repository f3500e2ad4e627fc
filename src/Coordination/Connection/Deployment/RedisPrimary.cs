using System.Diagnostics;
using System.Net;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Connects to one primary, and runs scripts and commands on it. Retries those that fail during a failover. A Redis
/// Cluster has one instance for each shard; other deployments have a single instance. Safe for concurrent use.
/// </summary>
/// <param name="shared">Returns the shared connection; see <see cref="RedisDeployment"/>.</param>
/// <param name="options">Returns the options for dedicated connections.</param>
/// <param name="guard">Allows writes only in the active region; null if there are no regions.</param>
/// <param name="owner">
/// Returns the primary of the shard that currently serves a key; null if this is not a cluster.
/// </param>
/// <param name="index">The zero-based index of the shard.</param>
internal sealed class RedisPrimary(
    Func<IConnectionMultiplexer> shared,
    Func<ConfigurationOptions> options,
    IWriteGuard? guard = null,
    Func<RedisKey, RedisPrimary>? owner = null,
    int index = 0)
{
    /// <summary>5 seconds, which is also the client's default timeout. A failover usually takes less time.</summary>
    public static readonly TimeSpan DefaultRetryTimeout = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan s_retryInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan s_reconnectDelay = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_diagnosisInterval = TimeSpan.FromSeconds(1);

    // The error that DiagnoseIfDisconnected found, and the time at which the latest check began.
    private volatile Exception? _diagnosis;
    private long _diagnosedAt;

    // Cached, because every command reads it.
    private StrongBox<IPrimarySource?>? _source;

    private Task<ServerCapabilities>? _capabilities;

    /// <summary>
    /// Gets or sets the task that calls wait for until the first connection is open and the topology is known.
    /// </summary>
    public Task Starting { get; set; } = Task.CompletedTask;

    /// <summary>Gets or sets the time for which a failed command is retried. Tests shorten it.</summary>
    public TimeSpan RetryTimeout { get; set; } = DefaultRetryTimeout;

    /// <inheritdoc cref="RedisDeployment.Clock"/>
    public TimeProvider Clock { get; init; } = TimeProvider.System;

    /// <summary>
    /// Gets the object that detects failovers if the deployment has a single address; null with Sentinels and in a
    /// cluster.
    /// </summary>
    public AddressFollower? Address { get; init; }

    /// <summary>Gets the shared connection. Do not send blocking commands through it.</summary>
    /// <exception cref="RedisConnectionException">The connection has not been established yet.</exception>
    public IConnectionMultiplexer Connection
    {
        get
        {
            var connection = shared();
            Route?.Attach(connection);
            return connection;
        }
    }

    /// <summary>
    /// Gets the database of the shared connection. Prefer <see cref="RedisDeployment.RunAsync"/>, which retries after a
    /// failover. If you cannot use it, explain why in a comment.
    /// </summary>
    /// <inheritdoc cref="Connection" path="/exception"/>
    public IDatabase Database => Connection.GetDatabase();

    /// <summary>
    /// Gets the server at the other end of the shared connection, for commands about the server itself.
    /// </summary>
    /// <exception cref="RedisConnectionException">No primary is connected, for example during a failover.</exception>
    public IServer Server => Array.Find(Connection.GetServers(), IsConnectedPrimary) ?? throw NoPrimary();

    /// <summary>Gets the address of the primary.</summary>
    /// <exception cref="RedisConnectionException">
    /// No primary is connected, or the Sentinels have not reported one yet.
    /// </exception>
    public EndPoint EndPoint
    {
        get
        {
            if (Route is not { } route)
            {
                return Server.EndPoint;
            }

            return route.Primary ?? throw NoPrimary();
        }
    }

    /// <summary>Gets the address of the primary; null if there is currently none.</summary>
    public EndPoint? KnownEndPoint
    {
        get
        {
            try
            {
                return EndPoint;
            }
            catch (RedisConnectionException)
            {
                return null;
            }
        }
    }

    /// <summary>Gets the TLS or authentication error that prevents the connection; null if none is known.</summary>
    public Exception? Diagnosis => _diagnosis;

    /// <summary>Gets or sets the reason why writes are currently not durable; null if none is known.</summary>
    public AckVerdict? FailedVerdict { get; set; }

    /// <summary>Gets a value indicating whether the connections sign in as the Redis user <c>default</c>.</summary>
    public bool IsDefaultUser => options().User is null or "" or "default";

    /// <summary>Gets the zero-based index of the shard.</summary>
    public int Index => index;

    /// <summary>Gets the object that locates the primary; null for a server without Sentinels.</summary>
    public IPrimarySource? Source
    {
        get
        {
            _source ??= new((options().Tunnel as PrimaryTunnel)?.Source);
            return _source.Value;
        }
    }

    /// <summary>Gets the object that locates the primary through Sentinels; null if there are no Sentinels.</summary>
    public PrimaryFollower? Follower => Source as PrimaryFollower;

    /// <summary>Gets the guard that allows writes only in the active region; null if there are no regions.</summary>
    public IWriteGuard? Guard => guard;

    /// <summary>Waits until <see cref="Starting"/> has completed.</summary>
    /// <exception cref="RedisUnavailableException">This took longer than <see cref="RetryTimeout"/>.</exception>
    public async ValueTask WaitUntilStartedAsync(CancellationToken cancellationToken)
    {
        if (Starting.IsCompleted)
        {
            return;
        }

        await Starting.WaitAsync(RetryTimeout, Clock, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        if (!Starting.IsCompleted)
        {
            throw new RedisUnavailableException(_diagnosis ?? NoPrimary());
        }
    }

    /// <summary>Returns the commands that the server offers. The server is asked once.</summary>
    /// <exception cref="RedisUnavailableException">The primary did not reply.</exception>
    public Task<ServerCapabilities> CapabilitiesAsync(CancellationToken cancellationToken)
    {
        var known = _capabilities;
        if (known is null || known.IsFaulted)
        {
            known = Follower is null ? ServerCapabilities.ReadAsync(this) : Task.FromResult(ServerCapabilities.All);
            _capabilities = known;
        }

        return known.WaitAsync(cancellationToken);
    }

    /// <summary>Makes the next call of <see cref="CapabilitiesAsync"/> ask the server again.</summary>
    public void ForgetCapabilities() => _capabilities = null;

    /// <summary>Returns the script with the guard's check, if the script needs one.</summary>
    public RedisScript Guarded(RedisScript script)
        => guard is null || script.IsForAnyRegion ? script : script.Guarded(guard);

    /// <summary>
    /// Waits until the region of this deployment is active. Completes immediately if there are no regions.
    /// </summary>
    public Task WaitUntilActiveAsync(CancellationToken cancellationToken)
        => guard?.WaitUntilActiveAsync(cancellationToken) ?? Task.CompletedTask;

    /// <summary>Gets the route for connections to the primary; null for a server without Sentinels.</summary>
    public PrimaryRoute? Route => Source?.Route;

    /// <summary>
    /// Runs a script by its hash, or by its text if it is not in the server's script cache. If the script was not
    /// applied, it is retried for up to <see cref="RetryTimeout"/>. If the outcome is unknown, only a repeatable script
    /// is retried.
    /// </summary>
    /// <inheritdoc cref="RedisDeployment.EvaluateAsync" path="/exception"/>
    public ValueTask<RedisResult> EvaluateAsync(
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        CancellationToken cancellationToken = default)
        => TraceAsync(script.Name, _ => RunWithRetriesAsync(script, keys, arguments, durable: null, cancellationToken));

    /// <summary>Runs a command that has no key, because it concerns the primary itself.</summary>
    /// <inheritdoc cref="RedisDeployment.RunAsync"/>
    public Task<T> RunAsync<T>(
        Func<IDatabase, Task<T>> command,
        bool repeatable,
        CancellationToken cancellationToken = default)
        => RunAsync(null, command, repeatable, cancellationToken);

    /// <inheritdoc cref="RedisDeployment.RunAsync"/>
    public Task<T> RunAsync<T>(
        RedisKey? key,
        Func<IDatabase, Task<T>> command,
        bool repeatable,
        CancellationToken cancellationToken = default)
    {
        return TraceAsync(script: null, RunInProfileAsync).AsTask();

        async ValueTask<T> RunInProfileAsync(Activity? span)
        {
            var profile = span is null ? null : CommandProfile.Begin(shared);
            try
            {
                return await RetryAsync(
                    (target, _) => target.SendAsync(command, cancellationToken),
                    key,
                    repeatable,
                    isGuarded: false,
                    RetryTimeout,
                    cancellationToken).ConfigureAwait(false);
            }
            finally
            {
                span?.SetCommands(profile!.FinishProfiling().Select(profiled => profiled.Command));
            }
        }
    }

    /// <summary>Returns a section of <c>INFO</c> from the primary, and the address of the primary.</summary>
    /// <exception cref="RedisUnavailableException">The primary did not reply.</exception>
    public Task<(EndPoint? At, string Info)> InfoAsync(string section, CancellationToken cancellationToken)
    {
        if (Source is ClusterShard shard)
        {
            return shard.InfoAsync(section, cancellationToken);
        }

        return RunAsync(ReadAsync, repeatable: true, cancellationToken);

        async Task<(EndPoint? At, string Info)> ReadAsync(IDatabase database)
        {
            var address = KnownEndPoint;
            var info = await database.ExecuteAsync("INFO", [section], CommandFlags.DemandMaster).ConfigureAwait(false);
            return (address, (string)info!);
        }
    }

    /// <summary>
    /// Reports the error of a command on a dedicated connection. If the error shows that the node was demoted or no
    /// longer serves the slot, the new primary is looked up immediately.
    /// </summary>
    public void ReportFailure(Exception failure)
    {
        Address?.Refresh(failure);
        if (Source is { } source && (RedisFailure.IsOnOtherNode(failure) || RedisFailure.IsUnblocked(failure)))
        {
            source.Refresh();
        }
    }

    /// <summary>
    /// Opens a dedicated connection to the current primary for blocking commands. During a failover, waits for the new
    /// primary.
    /// </summary>
    /// <remarks>
    /// The connection never switches to another node. If a command fails, dispose the connection and open a new one,
    /// which connects to the new primary.
    /// </remarks>
    /// <param name="purpose">The suffix of the connection's name in <c>CLIENT LIST</c>.</param>
    /// <param name="longestReply">
    /// The maximum time for which a command can block on the server. The client waits slightly longer for the reply.
    /// </param>
    /// <param name="bound">
    /// The time for which failed attempts are retried. Without Sentinels, there is only one attempt.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="RedisConnectionException">No primary is known, or the primary does not respond.</exception>
    public async Task<DedicatedConnection> OpenDedicatedAsync(
        string purpose,
        TimeSpan longestReply,
        TimeSpan bound,
        CancellationToken cancellationToken)
    {
        var start = Clock.GetTimestamp();
        while (true)
        {
            var changed = Route?.Changed;
            using var attempting = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            var attempt = DedicatedConnection.OpenAsync(this, options(), purpose, longestReply, attempting.Token);
            if (changed is not null && await Task.WhenAny(attempt, changed).ConfigureAwait(false) == changed)
            {
                // Another node is now the primary. An attempt to connect to the old one could take the entire connect
                // timeout.
                await attempting.CancelAsync().ConfigureAwait(false);
            }

            try
            {
                var connection = await attempt.ConfigureAwait(false);
                if (Route is not { } route || connection.Node.Equals(route.Primary))
                {
                    return connection;
                }

                await connection.DisposeAsync().ConfigureAwait(false);
            }
            catch (OperationCanceledException)
                when (attempting.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
            {
                // The attempt was cancelled above, because the primary has changed. Try the new primary.
            }
            catch (RedisConnectionException) when (changed is not null && Clock.GetElapsedTime(start) < bound)
            {
                await Task.WhenAny(changed, Task.Delay(s_reconnectDelay, Clock, cancellationToken))
                    .ConfigureAwait(false);
            }
        }
    }

    private static bool IsConnectedPrimary(IServer server)
        => server.IsConnected && !server.IsReplica && server.ServerType != ServerType.Sentinel;

    private RedisConnectionException NoPrimary()
    {
        var message = Source?.Refusal is { } refusal ? $"No primary is known: {refusal}" : "No primary is connected.";
        return new RedisConnectionException(ConnectionFailureType.UnableToConnect, CommandFlags.None, message);
    }

    /// <summary>
    /// Returns the primary that currently serves a key. Without a key or a cluster, returns this one.
    /// </summary>
    private RedisPrimary OwnerOf(RedisKey? key) => key is null || owner is null ? this : owner(key.Value);

    /// <summary>Does the same as <see cref="EvaluateAsync"/>, but without a span, and optionally as a durable write.</summary>
    public async ValueTask<RedisResult> RunWithRetriesAsync(
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        IDurableCall? durable = null,
        CancellationToken cancellationToken = default)
    {
        var guarded = Guarded(script);

        // The connection for durable writes leads to one node, which reports its role after each write.
        var flags = durable is null ? CommandFlags.DemandMaster : CommandFlags.None;
        try
        {
            await ValueLimit.CheckAsync(this, arguments, cancellationToken).ConfigureAwait(false);
            var isGuarded = !script.IsForAnyRegion;
            var timeout = durable?.RetryTimeout ?? RetryTimeout;
            return await RetryAsync(AttemptAsync, keys[0], script.Repeatable, isGuarded, timeout, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (Exception e) when (PermissionDenied.Explain(e, script.Name, guarded.Text, keys[0]) is { } explained)
        {
            throw explained;
        }

        ValueTask<RedisResult> AttemptAsync(RedisPrimary target, bool byText)
        {
            Func<IDatabase, Task<RedisResult>> sendAsync = byText
                ? database => guarded.SendTextAsync(database, keys, arguments, flags)
                : database => guarded.SendHashAsync(database, keys, arguments, flags);
            return durable is null ? target.SendAsync(sendAsync, cancellationToken) : new(durable.AttemptAsync(target, sendAsync));
        }
    }

    /// <summary>Sends a script or command until a primary accepts it, or until the timeout has expired.</summary>
    /// <param name="attemptAsync">
    /// Sends exactly one command, so that nothing is sent after a cancellation. The second argument is true if the
    /// server needs the text of the script.
    /// </param>
    /// <param name="key">The key that determines the shard of a retry; null to stay on this shard.</param>
    /// <param name="repeatable">true to retry also after a lost reply.</param>
    /// <param name="isGuarded">true if the result counts only while this region is active.</param>
    /// <param name="timeout">The time for which failed attempts are retried.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<T> RetryAsync<T>(
        Func<RedisPrimary, bool, ValueTask<T>> attemptAsync,
        RedisKey? key,
        bool repeatable,
        bool isGuarded,
        TimeSpan timeout,
        CancellationToken cancellationToken)
    {
        var start = Clock.GetTimestamp();
        await WaitUntilStartedAsync(cancellationToken).ConfigureAwait(false);

        // The deployment may have turned out to be a cluster in the meantime.
        var target = Source is null ? OwnerOf(key) : this;
        var byText = false;
        var mayBeApplied = false;

        // The Sentinels of a standby region report no primary. The guard then throws, instead of waiting for one.
        var epoch = -1L;
        if (guard is not null && (isGuarded || Route is { Primary: null }))
        {
            epoch = await guard.EnterAsync(cancellationToken).ConfigureAwait(false);
        }

        try
        {
            while (true)
            {
                cancellationToken.ThrowIfCancellationRequested();
                try
                {
                    var result = await attemptAsync(target, byText).ConfigureAwait(false);
                    target.Route?.Observer.OnCommandSucceeded(start);
                    if (guard is not null && isGuarded)
                    {
                        await guard.ConfirmAsync(epoch, cancellationToken).ConfigureAwait(false);
                    }

                    return result;
                }
                catch (Exception e) when (guard?.Translate(e) is { } refused)
                {
                    throw refused;
                }
                catch (Exception e) when (!byText && RedisScript.IsUnknown(e))
                {
                    byText = true;
                }
                catch (Exception e) when (e is not CoordinationException && RedisFailure.Of(e) != RedisFailureKind.Final)
                {
                    mayBeApplied |= RedisFailure.Of(e) == RedisFailureKind.Unknown;
                    await target.WaitForRetryAsync(e, repeatable, start, timeout, cancellationToken).ConfigureAwait(false);
                    target = OwnerOf(key);
                    byText = false;
                    if (guard is not null && RedisFailure.Of(e) == RedisFailureKind.NotApplied)
                    {
                        // Another region may have become active in the meantime.
                        epoch = await guard.EnterAsync(cancellationToken).ConfigureAwait(false);
                    }
                }
            }
        }
        catch (Exception e) when (mayBeApplied && RedisFailure.ImpliesNotApplied(e))
        {
            throw new RedisOutcomeUnknownException(e);
        }
    }

    /// <summary>Runs a call in its own span, if the caller is traced.</summary>
    /// <param name="script">The name of the script; null for other commands.</param>
    /// <param name="runAsync">The call. Its argument is the span, or null if no span was started.</param>
    public ValueTask<T> TraceAsync<T>(string? script, Func<Activity?, ValueTask<T>> runAsync)
        => CommandSpan.IsWanted ? RunInSpanAsync(script, runAsync) : runAsync(null);

    private async ValueTask<T> RunInSpanAsync<T>(string? script, Func<Activity?, ValueTask<T>> runAsync)
    {
        using var span = script is null
            ? CommandSpan.Start("redis")
            : CommandSpan.StartScript(script);
        var start = Clock.GetTimestamp();
        try
        {
            return await runAsync(span).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            span.Fail(e);
            throw;
        }
        finally
        {
            // A durable write uses another connection, and has already tagged the span with that server's address.
            if (span is not null && span.GetTagItem("server.address") is null)
            {
                span.SetServer(KnownEndPoint);
            }

            Route?.RecordDelay(span ?? Activity.Current, start);
        }
    }

    /// <summary>
    /// Sends a command on the shared connection. If a planned switchover is in progress, waits until it has finished.
    /// </summary>
    /// <exception cref="RedisUnavailableException">This process has not been able to connect to Redis yet.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<T> SendAsync<T>(Func<IDatabase, Task<T>> command, CancellationToken cancellationToken)
    {
        if (Route?.Gate is { } gate)
        {
            await gate.WaitAsync(cancellationToken).ConfigureAwait(false);
        }

        var database = GetDatabase();
        try
        {
            // A cancellation only ends the wait. The command has already been sent and may still be applied.
            return await command(database).WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (ObjectDisposedException e) when (e.ObjectName == database.Multiplexer.ToString())
        {
            throw new ObjectDisposedException(nameof(RedisDeployment));
        }
    }

    private IDatabase GetDatabase()
    {
        try
        {
            var connection = Connection;
            if (Source is null)
            {
                DiagnoseIfDisconnected(connection);
            }

            return connection.GetDatabase();
        }
        catch (RedisConnectionException e)
        {
            // Do not wait for the connection: it is opened in the background, which may take a long time.
            throw new RedisUnavailableException(e);
        }
    }

    /// <summary>Waits before a failed command is retried.</summary>
    /// <exception cref="RedisUnavailableException">
    /// The command was not applied, and the timeout has expired.
    /// </exception>
    /// <exception cref="RedisOutcomeUnknownException">
    /// The command may have been applied. It is not repeatable, or the timeout has expired.
    /// </exception>
    private async Task WaitForRetryAsync(
        Exception failed,
        bool repeatable,
        long start,
        TimeSpan timeout,
        CancellationToken cancellationToken)
    {
        var unknown = RedisFailure.Of(failed) == RedisFailureKind.Unknown;
        Route?.Observer.OnCommandFailed(start);
        ReportFailure(failed);

        // The client's own timeout of 5 s can expire slightly early, because its clock is coarse. A retry would then
        // take 5 s more.
        var isOutOfTime = Clock.GetElapsedTime(start) + s_retryInterval >= timeout;
        if (unknown && (!repeatable || isOutOfTime))
        {
            throw new RedisOutcomeUnknownException(failed);
        }

        if (isOutOfTime)
        {
            var cause = Source?.Refusal is null ? _diagnosis ?? failed : NoPrimary();
            throw new RedisUnavailableException(cause);
        }

        await Task.Delay(s_retryInterval, Clock, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Checks for a TLS or authentication error if the connection is down, so that failed commands can report the
    /// error. This method is not used with Sentinels or in a cluster.
    /// </summary>
    public void DiagnoseIfDisconnected(IConnectionMultiplexer connection)
    {
        if (connection.IsConnected)
        {
            _diagnosis = null;
            return;
        }

        var now = Clock.GetTimestamp();
        var last = Volatile.Read(ref _diagnosedAt);
        var isDue = Clock.GetElapsedTime(last, now) >= s_diagnosisInterval;
        if (isDue && Interlocked.CompareExchange(ref _diagnosedAt, now, last) == last)
        {
            _ = Background.Run(DiagnoseAsync);
        }

        async Task DiagnoseAsync()
        {
            var node = connection.GetEndPoints()[0];
            _diagnosis = await NodeLink.DiagnoseAsync(options(), node, CancellationToken.None).ConfigureAwait(false);
        }
    }
}
