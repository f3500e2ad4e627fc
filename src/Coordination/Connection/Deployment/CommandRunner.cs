using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Runs scripts and commands on a primary. A failed call is retried if it was not applied, or if it can safely run twice.
/// In a region, each write also passes the write guard.
/// </summary>
internal static class CommandRunner
{
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromMilliseconds(20);

    /// <summary>
    /// Runs a script by its hash, or by its text if it is not in the server's script cache. If the script was not
    /// applied, it is retried for up to <see cref="RedisPrimary.RetryTimeout"/>. If the outcome is unknown, only a repeatable script
    /// is retried.
    /// </summary>
    /// <inheritdoc cref="RedisDeployment.EvaluateAsync" path="/exception"/>
    public static ValueTask<RedisResult> EvaluateAsync(
        this RedisPrimary primary,
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        CancellationToken cancellationToken = default)
        => primary.TraceAsync(script.Name, _ => primary.RunWithRetriesAsync(script, keys, arguments, durable: null, cancellationToken));

    /// <summary>Runs a command that has no key and changes nothing, such as SCAN.</summary>
    public static Task<RedisResult> QueryAsync(
        this RedisPrimary primary,
        string command,
        object[] arguments,
        CancellationToken cancellationToken = default) => primary.RunAsync(
            key: null,
            database => database.ExecuteAsync(command, arguments, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken);

    /// <inheritdoc cref="RedisDeployment.RunAsync"/>
    public static Task<T> RunAsync<T>(
        this RedisPrimary primary,
        RedisKey? key,
        Func<IDatabase, Task<T>> command,
        bool repeatable,
        CancellationToken cancellationToken = default)
        => primary.RunCommandAsync(key, command, repeatable, cancellationToken).AsTask();

    /// <inheritdoc cref="RedisDeployment.RunAsync"/>
    public static ValueTask<T> RunCommandAsync<T>(
        this RedisPrimary primary,
        RedisKey? key,
        Func<IDatabase, Task<T>> command,
        bool repeatable,
        CancellationToken cancellationToken)
    {
        var call = new Call<T>(key, repeatable, primary.RetryTimeout, (target, _) => target.SendAsync(command, cancellationToken));
        return CommandSpan.IsWanted ? primary.RunInProfileAsync(call, cancellationToken) : primary.RetryAsync(call, cancellationToken);
    }

    /// <summary>Does the same as <see cref="EvaluateAsync"/>, but without a span, and optionally as a durable write.</summary>
    public static async ValueTask<RedisResult> RunWithRetriesAsync(
        this RedisPrimary primary,
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        IDurableCall? durable = null,
        CancellationToken cancellationToken = default)
    {
        var guarded = primary.Guarded(script);

        // The connection for durable writes leads to one node, which reports its role after each write.
        var flags = durable is null ? CommandFlags.DemandMaster : CommandFlags.None;
        try
        {
            await ValueLimit.CheckAsync(primary, arguments, cancellationToken).ConfigureAwait(false);
            var call = new Call<RedisResult>(keys[0], script.Repeatable, durable?.RetryTimeout ?? primary.RetryTimeout, AttemptAsync)
            {
                Script = guarded,
                IsGuarded = !script.IsForAnyRegion,
            };
            return await primary.RetryAsync(call, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (PermissionDenied.Explain(e, script.Name, guarded.Text, keys[0]) is { } explained)
        {
            throw explained;
        }

        Task<RedisResult> AttemptAsync(RedisPrimary target, ScriptLoad? load)
        {
            Func<IDatabase, Task<RedisResult>> sendAsync = load is not null
                ? database => load.EndWithAsync(guarded.SendTextAsync(database, keys, arguments, flags))
                : database => guarded.SendHashAsync(database, keys, arguments, flags);
            return durable is null ? target.SendAsync(sendAsync, cancellationToken) : durable.AttemptAsync(target, sendAsync);
        }
    }

    private static ValueTask<T> RunInProfileAsync<T>(this RedisPrimary primary, Call<T> call, CancellationToken cancellationToken)
    {
        return primary.TraceAsync(script: null, async span =>
        {
            var profile = span is null ? null : CommandTracing.BeginProfile(primary);
            try
            {
                return await primary.RetryAsync(call, cancellationToken).ConfigureAwait(false);
            }
            finally
            {
                span?.SetCommands(profile!.FinishProfiling().Select(profiled => profiled.Command));
            }
        });
    }

    /// <summary>Sends a script or command until a primary accepts it, or until the timeout has expired.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private static async ValueTask<T> RetryAsync<T>(this RedisPrimary primary, Call<T> call, CancellationToken cancellationToken)
    {
        var start = primary.Clock.GetTimestamp();
        var guard = primary.Guard;
        ScriptLoad? load = null;
        var waitsForLoad = 0;
        var mayBeApplied = false;
        try
        {
            await primary.WaitUntilStartedAsync(cancellationToken).ConfigureAwait(false);
            if (call.Key is not null && !primary.Admission.IsGranted)
            {
                var remaining = Math.Max(0, (call.Timeout - primary.Clock.GetElapsedTime(start)).Ticks);
                await primary.Admission.WaitAsync(TimeSpan.FromTicks(remaining), cancellationToken).ConfigureAwait(false);
            }

            // The Sentinels of a standby region report no primary. The guard then throws, instead of waiting for one.
            var epoch = -1L;
            if (guard is not null && (call.IsGuarded || primary.Route is { Primary: null }))
            {
                epoch = await guard.EnterAsync(cancellationToken).ConfigureAwait(false);
            }

            while (true)
            {
                cancellationToken.ThrowIfCancellationRequested();

                // The key may have moved to another shard, or the deployment may have turned out to be a cluster.
                var target = primary.OwnerOf(call.Key);
                var endedLoads = target.ScriptLoads.EndedCount;
                try
                {
                    var result = await call.AttemptAsync(target, load).ConfigureAwait(false);
                    target.Route?.Observer.OnCommandSucceeded(start);
                    if (guard is not null && call.IsGuarded)
                    {
                        await guard.ConfirmAsync(epoch, cancellationToken).ConfigureAwait(false);
                    }

                    return result;
                }
                catch (ObjectDisposedException e) when (e.ObjectName == target.Connection.ToString())
                {
                    throw new ObjectDisposedException(nameof(RedisDeployment));
                }
                catch (Exception e) when (guard?.Translate(e) is { } refused)
                {
                    throw refused;
                }
                catch (Exception e) when (load is null && call.Script is { } script && RedisScript.IsUnknown(e))
                {
                    load = await target.ScriptLoads.BeginOrWaitAsync(script, endedLoads, waitsForLoad, primary.Clock, cancellationToken)
                        .ConfigureAwait(false);
                    waitsForLoad++;
                }
                catch (Exception e) when (e is not CoordinationException && RedisFailure.Of(e) != RedisFailureKind.Final)
                {
                    load?.End();
                    load = null;
                    waitsForLoad = 0;
                    mayBeApplied |= RedisFailure.Of(e) == RedisFailureKind.Unknown;
                    await target.WaitForRetryAsync(e, call.IsRepeatable, start, call.Timeout, cancellationToken).ConfigureAwait(false);
                    if (guard is not null && RedisFailure.Of(e) == RedisFailureKind.NotApplied)
                    {
                        // Another region may have become active in the meantime.
                        epoch = await guard.EnterAsync(cancellationToken).ConfigureAwait(false);
                    }
                }
            }
        }
        catch (Exception e)
        {
            RedisFailure.SetOrigin(e, primary);
            if (mayBeApplied && RedisFailure.ImpliesNotApplied(e))
            {
                throw new RedisOutcomeUnknownException(e);
            }

            throw;
        }
        finally
        {
            load?.End();
        }
    }

    /// <summary>Sends a command on the shared connection. During a planned switchover, first waits until it has finished.</summary>
    /// <remarks>A cancellation only ends the wait. The command has already been sent, and may still be applied.</remarks>
    /// <exception cref="RedisUnavailableException">This instance has not been able to connect to Redis yet.</exception>
    private static Task<T> SendAsync<T>(this RedisPrimary primary, Func<IDatabase, Task<T>> command, CancellationToken cancellationToken)
    {
        if (primary.Route?.Gate is { } gate)
        {
            return SendAfterAsync(gate, primary, command, cancellationToken);
        }

        return command(primary.GetDatabase()).WaitAsync(cancellationToken);
    }

    private static async Task<T> SendAfterAsync<T>(
        Task gate, RedisPrimary primary, Func<IDatabase, Task<T>> command, CancellationToken cancellationToken)
    {
        await gate.WaitAsync(cancellationToken).ConfigureAwait(false);
        return await command(primary.GetDatabase()).WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    private static IDatabase GetDatabase(this RedisPrimary primary)
    {
        try
        {
            var connection = primary.Connection;
            if (primary.Route is null)
            {
                primary.Diagnosis.Refresh(connection);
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
    private static async Task WaitForRetryAsync(
        this RedisPrimary primary,
        Exception failed,
        bool repeatable,
        long start,
        TimeSpan timeout,
        CancellationToken cancellationToken)
    {
        var unknown = RedisFailure.Of(failed) == RedisFailureKind.Unknown;
        primary.Route?.Observer.OnCommandFailed(start);
        primary.Source.ReportFailure(failed);

        // The client's own timeout of 5 s can expire slightly early, because its clock is coarse. A retry would then
        // take 5 s more.
        var isOutOfTime = primary.Clock.GetElapsedTime(start) + s_retryInterval >= timeout;
        if (unknown && (!repeatable || isOutOfTime))
        {
            throw new RedisOutcomeUnknownException(failed);
        }

        if (isOutOfTime)
        {
            var cause = primary.Source.Refusal is null ? primary.Diagnosis.Error ?? failed : primary.NoPrimary();
            throw new RedisUnavailableException(cause);
        }

        await Task.Delay(s_retryInterval, primary.Clock, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>A script or a command that may be retried.</summary>
    /// <param name="Key">The key that determines the shard of each attempt; null to stay on one shard.</param>
    /// <param name="IsRepeatable">true to retry also after a lost reply.</param>
    /// <param name="Timeout">The time for which failed attempts are retried.</param>
    /// <param name="AttemptAsync">
    /// Sends exactly one command, so that nothing is sent after a cancellation. The second argument is null unless
    /// this caller must send the text of the script.
    /// </param>
    private readonly record struct Call<T>(
        RedisKey? Key,
        bool IsRepeatable,
        TimeSpan Timeout,
        Func<RedisPrimary, ScriptLoad?, Task<T>> AttemptAsync)
    {
        /// <summary>Gets the script; null for a command.</summary>
        public RedisScript? Script { get; init; }

        /// <summary>Gets a value indicating whether the result counts only while this region is active.</summary>
        public bool IsGuarded { get; init; }
    }
}
