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
internal sealed class ScriptGroup
{
    private readonly RedisScript _script;
    private readonly Batcher<int, Call> _batcher;
    private int _pendingCalls;

    // A proxy can look like a single server, but still require that the keys of a script are in one slot.
    private volatile bool _needsOneSlot;

    /// <param name="script">
    /// A script that accepts the keys and arguments of several calls, one call after another. It returns a list of replies,
    /// or just the reply if there is only one call. All calls must have the same number of keys and of arguments.
    /// </param>
    public ScriptGroup(RedisScript script)
    {
        _script = script;

        // A full group keeps the server busy for about 0.3 ms.
        _batcher = new(sizeOf: _ => 0, SendAsync) { MaxItems = 64, MaxDelay = TimeSpan.FromMilliseconds(1) };
    }

    /// <summary>Runs the script for one call, either alone or as part of a group.</summary>
    /// <inheritdoc cref="RedisDeployment.EvaluateAsync" path="/exception"/>
    public ValueTask<RedisResult> CallAsync(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
        => deployment.PrimaryOf(keys).TraceAsync(_script.Name, _ => QueueAsync(deployment, keys, arguments));

    private async ValueTask<RedisResult> QueueAsync(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
    {
        try
        {
            if (Interlocked.Increment(ref _pendingCalls) == 1)
            {
                return await RunAsync(deployment, keys, arguments).ConfigureAwait(false);
            }

            var call = new Call(deployment, keys, arguments);
            _batcher.Add(_needsOneSlot || deployment.IsCluster ? KeySlot.Of(keys[0]) : 0, call);
            return await call.Completion.Task.ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _pendingCalls);
        }
    }

    private ValueTask<RedisResult> RunAsync(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
        => deployment.PrimaryOf(keys).RunWithRetriesAsync(_script, keys, arguments);

    private async Task SendAsync(List<Call> calls)
    {
        try
        {
            RedisKey[] keys = [.. calls.SelectMany(call => call.Keys)];
            RedisValue[] arguments = [.. calls.SelectMany(call => call.Arguments)];
            var replies = await RunAsync(calls[0].Deployment, keys, arguments).ConfigureAwait(false);
            for (var i = 0; i < calls.Count; i++)
            {
                Complete(calls[i], calls.Count == 1 ? replies : replies[i]);
            }
        }
        catch (Exception e)
            when (calls.Count > 1 && e is RedisServerException or ArgumentException && RedisFailure.Of(e) == RedisFailureKind.Final)
        {
            // The group was refused as a whole, for example because the user has no permission for one of its keys.
            _needsOneSlot |= e.HasCode("CROSSSLOT");
            calls.ForEach(call => _ = SendAsync([call]));
        }
        catch (Exception e)
        {
            calls.ForEach(call => call.Completion.TrySetException(e));
        }
    }

    private void Complete(Call call, RedisResult reply)
    {
        if (reply.Length != 2 || (string?)reply[0] != "failed")
        {
            call.Completion.SetResult(reply);
            return;
        }

        var error = RedisFailure.OfReply((string)reply[1]!);
        if (_script.Repeatable || RedisFailure.Of(error) == RedisFailureKind.NotApplied)
        {
            // Alone, the call is retried during a failover, and otherwise fails with the usual exception.
            _ = SendAsync([call]);
            return;
        }

        call.Completion.SetException(error);
    }

    private sealed record Call(RedisDeployment Deployment, RedisKey[] Keys, RedisValue[] Arguments)
    {
        public TaskCompletionSource<RedisResult> Completion { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
