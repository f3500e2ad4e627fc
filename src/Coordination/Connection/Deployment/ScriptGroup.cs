using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Runs a script. While a call is in progress, later calls are combined into groups, and each group is sent as a single
/// command. This saves most of the client's work per call, and some of the server's.
/// </summary>
/// <remarks>
/// A call that arrives alone is sent immediately. A <see cref="Batcher{TKey, TItem}"/> sends the others in order of arrival.
/// In a Redis Cluster, only calls for the same slot are combined.
/// <para>
/// An error in one call fails only that call; see <c>each-call.lua</c>. If the reply to a group is lost, the
/// group is retried only if the script is repeatable.
/// </para>
/// Safe for concurrent use.
/// </remarks>
internal class ScriptGroup
{
    private readonly Batcher<int, Call> _batcher;
    private int _pendingCalls;

    // A proxy can look like a single server, but still require that the keys of a script are in one slot.
    private volatile bool _needsOneSlot;

    // true if the group keeps its callers together, and the last command carried several calls.
    private volatile bool _expectsMore;

    /// <param name="script">
    /// A script that accepts the keys and arguments of several calls, one call after another. It returns a list of replies,
    /// or just the reply if there is only one call. All calls must have the same number of keys and of arguments.
    /// </param>
    /// <param name="maxDelay">The time after which a group no longer delays the next one; null for 1 ms.</param>
    public ScriptGroup(RedisScript script, TimeSpan? maxDelay = null)
    {
        Script = script;

        // A full group keeps the server busy for about 0.3 ms.
        _batcher = new(sizeOf: _ => 0, SendAsync)
        {
            MaxItems = 64,
            MaxDelay = maxDelay ?? TimeSpan.FromMilliseconds(1),
            ExpectsMore = () => _expectsMore,
        };
    }

    /// <summary>
    /// Gets a value indicating whether callers that got their replies together also send their next calls together. Otherwise, the
    /// first of them sends its call alone, and the others wait for its round trip, including any write to disk.
    /// </summary>
    public bool KeepsCallersTogether { get; init; }

    protected RedisScript Script { get; }

    /// <summary>Runs the script for one call, either alone or as part of a group.</summary>
    /// <inheritdoc cref="RedisDeployment.EvaluateAsync" path="/exception"/>
    public ValueTask<RedisResult> CallAsync(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
        => CommandSpan.IsWanted ? QueueInSpanAsync(deployment, keys, arguments) : QueueAsync(deployment, keys, arguments);

    /// <summary>Returns the error that <c>each-call.lua</c> has put into the reply to one call; null if the call succeeded.</summary>
    protected static Exception? ErrorIn(RedisResult reply)
        => reply.Length == 2 && (string?)reply[0] == "failed" ? RedisFailure.OfReply((string)reply[1]!) : null;

    /// <summary>Returns true if a failed call may be sent alone. It is then retried in a failover, or gets the usual exception.</summary>
    protected bool MayRunAgain(Exception error) => Script.Repeatable || RedisFailure.Of(error) == RedisFailureKind.NotApplied;

    /// <summary>Sends one call, or the joined keys and arguments of a group.</summary>
    protected virtual ValueTask<RedisResult> RunAsync(RedisPrimary primary, RedisKey[] keys, RedisValue[] arguments)
        => primary.RunWithRetriesAsync(Script, keys, arguments);

    /// <summary>Returns the exception for one call of a group that has failed; null to send that call again alone.</summary>
    protected virtual Exception? FailureOfCall(Exception ofGroup, int index)
    {
        // The group was refused as a whole, for example because the user has no permission for one of its keys.
        var isRefused = ofGroup is RedisServerException or ArgumentException && RedisFailure.Of(ofGroup) == RedisFailureKind.Final;
        return isRefused ? null : ofGroup;
    }

    private static T[] Join<T>(List<Call> calls, Func<Call, T[]> partOf)
    {
        var length = partOf(calls[0]).Length;
        var joined = new T[length * calls.Count];
        for (var i = 0; i < calls.Count; i++)
        {
            partOf(calls[i]).CopyTo(joined.AsSpan(i * length));
        }

        return joined;
    }

    private ValueTask<RedisResult> QueueInSpanAsync(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
        => deployment.PrimaryOf(keys).TraceAsync(Script.Name, _ => QueueAsync(deployment, keys, arguments));

    private async ValueTask<RedisResult> QueueAsync(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
    {
        try
        {
            if (Interlocked.Increment(ref _pendingCalls) == 1 && !_expectsMore)
            {
                return await RunAsync(deployment.PrimaryOf(keys), keys, arguments).ConfigureAwait(false);
            }

            var call = new Call(deployment, keys, arguments);
            _batcher.Add(_needsOneSlot || deployment.IsCluster ? KeySlot.Of(keys[0]) : 0, call);
            return await call.Task.ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _pendingCalls);
        }
    }

    private async Task SendAsync(List<Call> calls)
    {
        _expectsMore = KeepsCallersTogether && calls.Count > 1;
        try
        {
            var keys = Join(calls, static call => call.Keys);
            var arguments = Join(calls, static call => call.Arguments);
            var replies = await RunAsync(calls[0].Deployment.PrimaryOf(keys), keys, arguments).ConfigureAwait(false);
            for (var i = 0; i < calls.Count; i++)
            {
                Complete(calls[i], calls.Count == 1 ? replies : replies[i]);
            }
        }
        catch (Exception e)
        {
            Fail(calls, e);
        }
    }

    private void Complete(Call call, RedisResult reply)
    {
        if (ErrorIn(reply) is not { } error)
        {
            Resume(call, reply);
            return;
        }

        FailOrSendAlone(call, MayRunAgain(error) ? null : error);
    }

    private void Fail(List<Call> calls, Exception failure)
    {
        _needsOneSlot |= calls.Count > 1 && failure.HasCode("CROSSSLOT");
        for (var i = 0; i < calls.Count; i++)
        {
            FailOrSendAlone(calls[i], calls.Count == 1 ? failure : FailureOfCall(failure, i));
        }
    }

    private void FailOrSendAlone(Call call, Exception? failure)
    {
        if (failure is null)
        {
            _ = SendAsync([call]);
            return;
        }

        Resume(call, failure);
    }

    // The global queue runs its work in order, so all callers continue before the next group starts.
    private void Resume(Call call, object outcome)
    {
        call.Outcome = outcome;
        ThreadPool.UnsafeQueueUserWorkItem(call, preferLocal: !KeepsCallersTogether);
    }

    private sealed class Call(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
        : TaskCompletionSource<RedisResult>, IThreadPoolWorkItem
    {
        public RedisDeployment Deployment => deployment;

        public RedisKey[] Keys => keys;

        public RedisValue[] Arguments => arguments;

        /// <summary>Gets or sets the reply or the exception.</summary>
        public object? Outcome { get; set; }

        public void Execute()
        {
            if (Outcome is Exception failure)
            {
                TrySetException(failure);
                return;
            }

            TrySetResult((RedisResult)Outcome!);
        }
    }
}
