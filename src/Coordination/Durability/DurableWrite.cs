using System.Diagnostics;
using System.Net;
using AspireRedis.Coordination.Connection;
using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>A write in a <see cref="CommitQueue"/>, and the result for its caller.</summary>
internal sealed class DurableWrite(
    RedisScript script,
    RedisKey[] keys,
    RedisValue[] arguments,
    Durability durability,
    Activity? span,
    TimeProvider clock,
    CancellationToken cancellationToken)
{
    private readonly long _start = clock.GetTimestamp();

    // Callers continue on the thread pool, so that they cannot delay the thread that sends the writes.
    private readonly TaskCompletionSource<RedisResult> _completion
        = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public Durability Durability => durability;

    /// <summary>Gets a value indicating whether an attempt has failed after which the write may be applied.</summary>
    public bool MayBeApplied { get; private set; }

    /// <summary>Gets the key that determines the shard.</summary>
    public RedisKey Key => keys[0];

    /// <summary>
    /// Gets a value indicating whether a server refused an earlier attempt. If so, the next attempt sends <c>WAIT</c>
    /// only after the write has succeeded.
    /// </summary>
    public bool WasRefused { get; private set; }

    /// <summary>
    /// Gets or sets the address of the new primary and the result of the write. This is set if the old primary applied
    /// the write just before a planned switchover. The new primary has the write too, but its replicas must still
    /// acknowledge it.
    /// </summary>
    public (EndPoint Node, RedisResult Result)? Inherited { get; set; }

    /// <summary>Gets the time since the caller requested the write.</summary>
    public TimeSpan Age => clock.GetElapsedTime(_start);

    /// <summary>
    /// Gets a value indicating whether the caller has stopped waiting. Such a write must not be sent.
    /// </summary>
    public bool IsCancelled => cancellationToken.IsCancellationRequested;

    /// <summary>Gets the result of the script, which is available when the write has been acknowledged.</summary>
    public Task<RedisResult> Completion => _completion.Task;

    public Task<RedisResult> SendHashAsync(DedicatedConnection connection)
    {
        span?.SetServer(connection.Node);
        if (Inherited is { } inherited)
        {
            if (inherited.Node.Equals(connection.Node))
            {
                return Task.FromResult(inherited.Result);
            }

            // The new primary has been replaced too. It is not known whether the next one has the write.
            Inherited = null;
            var cause = new RedisConnectionException(
                ConnectionFailureType.SocketClosed,
                CommandFlags.None,
                "The primary has changed twice.");
            return Task.FromException<RedisResult>(new RedisOutcomeUnknownException(cause));
        }

        try
        {
            return script.SendHashAsync(connection.Database, keys, arguments);
        }
        catch (Exception e)
        {
            // Without this, a null key or too many arguments would make the writes of other callers fail too.
            return Task.FromException<RedisResult>(e);
        }
    }

    // This method is async so that an exception fails only this write.
    public async Task<RedisResult> SendTextAsync(DedicatedConnection connection)
        => await script.SendTextAsync(connection.Database, keys, arguments).ConfigureAwait(false);

    /// <summary>Ends the caller's wait. The write may still be applied.</summary>
    public void Cancel() => _completion.TrySetCanceled(cancellationToken);

    /// <summary>Completes an acknowledged write.</summary>
    public void Succeed(RedisResult result, PrimaryRoute? route)
    {
        route?.Observer.OnCommandSucceeded(_start);
        _completion.TrySetResult(result);
    }

    /// <summary>Completes the write with an exception.</summary>
    public void Fail(Exception exception)
    {
        exception = PermissionDenied.Explain(exception, script.Name, script.Text, keys[0]) ?? exception;
        if (exception is NotDurableException notDurable)
        {
            notDurable.FollowsLostReply = MayBeApplied;
        }

        // A write that a new primary has inherited was applied by the old one.
        var isUnknown = (MayBeApplied || Inherited is not null) && RedisFailure.ImpliesNotApplied(exception);
        _completion.TrySetException(isUnknown ? new RedisOutcomeUnknownException(exception) : exception);
    }

    /// <summary>
    /// Completes the write with an exception after a failed attempt, unless the write can be retried.
    /// </summary>
    /// <returns>false if the write must be retried.</returns>
    public bool TryFail(Exception exception, PrimaryRoute? route, TimeSpan retryFor)
    {
        var kind = RedisFailure.Of(exception);
        if (kind == RedisFailureKind.Final)
        {
            Fail(exception);
            return true;
        }

        route?.Observer.OnCommandFailed(_start);
        MayBeApplied |= kind == RedisFailureKind.Unknown;
        WasRefused |= exception is RedisServerException || RedisFailure.IsOnOtherNode(exception);
        if ((kind == RedisFailureKind.NotApplied || script.Repeatable) && Age < retryFor)
        {
            return false;
        }

        Fail(exception switch
        {
            RedisOutcomeUnknownException or RedisUnavailableException => exception,
            _ when kind == RedisFailureKind.Unknown => new RedisOutcomeUnknownException(exception),
            _ => new RedisUnavailableException(exception),
        });
        return true;
    }
}
