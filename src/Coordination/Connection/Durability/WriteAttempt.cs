using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>A command that is sent at most once, directly before a <see cref="SharedWait"/>.</summary>
/// <param name="sendAsync">Sends the command.</param>
/// <param name="requestedAt">The timestamp at which the caller requested the write.</param>
internal sealed class WriteAttempt(Func<DedicatedConnection, Task<RedisResult>> sendAsync, long requestedAt)
{
    private RedisResult? _reply;

    public long RequestedAt => requestedAt;

    public bool NeedsFsync { get; init; }

    /// <summary>Gets a value indicating whether the wait must also cover writes that the primary received as a replica.</summary>
    public bool IsInherited { get; init; }

    /// <summary>Gets a function that returns true if a reply shows that nothing was written; null if the command usually writes.</summary>
    /// <remarks>The wait then follows the reply, so it costs a second round trip if the command has written after all.</remarks>
    public Predicate<RedisResult>? IsUnchanged { get; init; }

    public bool HasWrittenNothing { get; private set; }

    // Callers continue on the thread pool, so that they cannot delay the next batch.
    public TaskCompletionSource<(RedisResult Reply, Acknowledgement Acknowledgement)> Outcome { get; }
        = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Sends the command. A failure reaches the caller at once, without a wait for the replicas.</summary>
    /// <returns>The failure; null if the primary has applied the command.</returns>
    public async Task<Exception?> SendAsync(DedicatedConnection connection)
    {
        try
        {
            _reply = await sendAsync(connection).ConfigureAwait(false);
            HasWrittenNothing = IsUnchanged?.Invoke(_reply) == true;
            return null;
        }
        catch (Exception e)
        {
            Fail(e);
            return e;
        }
    }

    /// <summary>Ends the caller's wait when a token is cancelled. An attempt that is still queued is then never sent.</summary>
    public CancellationTokenRegistration CancelOn(CancellationToken cancellationToken)
        => cancellationToken.UnsafeRegister(static (attempt, token) => ((WriteAttempt)attempt!).Outcome.TrySetCanceled(token), this);

    public void Fail(Exception failure) => Outcome.TrySetException(failure);

    /// <summary>Passes the result of the wait to the caller, unless the attempt has failed or was cancelled.</summary>
    public void Complete(Acknowledgement acknowledgement) => Outcome.TrySetResult((_reply!, acknowledgement));
}
