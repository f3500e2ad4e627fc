using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Threading.Tasks.Sources;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Runs a script. While a call is in progress, later calls are combined into groups, and each group is sent as a single
/// command. This saves most of the client's work per call, and some of the server's.
/// </summary>
/// <remarks>
/// No call waits for the reply to another one. A call that arrives alone is sent immediately. Other calls are sent
/// together, in order of arrival, as soon as a thread-pool thread is free. In a Redis Cluster, only calls for the same
/// slot are combined.
/// <para>
/// An error in one call fails only that call; see <call>each-call.lua</call>. If the reply to a group is lost, the
/// group is retried only if the script is repeatable.
/// </para>
/// Safe for concurrent use.
/// </remarks>
/// <param name="script">
/// A script that accepts the keys and arguments of several calls, one call after another. It returns a list of replies,
/// or just the reply if there is only one call. All calls must have the same number of keys and the same number of
/// arguments.
/// </param>
internal sealed class ScriptGroup(RedisScript script) : IThreadPoolWorkItem
{
    // A group of this size keeps the server busy for about 0.3 ms.
    private const int MaxCalls = 64;

    private readonly ConcurrentQueue<Call> _queue = new();
    private int _pendingCalls;
    private int _scheduled;

    // A proxy can look like a single server, but still require that the keys of a script are in one slot.
    private volatile bool _needsOneSlot;

    /// <summary>Runs the script for one call, either alone or as part of a group.</summary>
    /// <inheritdoc cref="RedisDeployment.EvaluateAsync" path="/exception"/>
    public ValueTask<RedisResult> CallAsync(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
        => CommandSpan.IsWanted
            ? deployment.PrimaryOf(keys).TraceAsync(script.Name, _ => QueueAsync(deployment, keys, arguments))
            : QueueAsync(deployment, keys, arguments);

    /// <summary>Sends the calls that have arrived since the last group.</summary>
    public void Execute()
    {
        var calls = new List<Call>(Math.Min(MaxCalls, _pendingCalls));
        while (calls.Count < MaxCalls && _queue.TryDequeue(out var next))
        {
            calls.Add(next);
        }

        if (calls.Count > 1 && (_needsOneSlot || calls[0].Deployment.IsCluster))
        {
            foreach (var sameSlot in calls.GroupBy(static call => KeySlot.Of(call.Keys[0])).ToList())
            {
                _ = SendAsync([.. sameSlot]);
            }
        }
        else if (calls.Count > 0)
        {
            _ = SendAsync(calls);
        }

        // Reset this only after sending the calls. Otherwise, later calls could overtake them.
        Interlocked.Exchange(ref _scheduled, 0);
        if (!_queue.IsEmpty)
        {
            Schedule();
        }
    }

    private ValueTask<RedisResult> QueueAsync(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
    {
        if (Interlocked.Increment(ref _pendingCalls) == 1)
        {
            return CallAloneAsync(deployment, keys, arguments);
        }

        var call = new Call(deployment, keys, arguments);
        _queue.Enqueue(call);
        Schedule();
        return new ValueTask<RedisResult>(call, call.Completion.Version);
    }

    private ValueTask<RedisResult> RunAsync(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
        => deployment.PrimaryOf(keys).RunWithRetriesAsync(script, keys, arguments);

    private void Schedule()
    {
        if (Interlocked.Exchange(ref _scheduled, 1) == 0)
        {
            // In the global queue, this runs after work that is already queued, which can add more calls to the group.
            ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<RedisResult> CallAloneAsync(
        RedisDeployment deployment,
        RedisKey[] keys,
        RedisValue[] arguments)
    {
        try
        {
            return await RunAsync(deployment, keys, arguments).ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _pendingCalls);
        }
    }

    private async Task SendAsync(List<Call> calls)
    {
        if (calls.Count == 1)
        {
            await SendAloneAsync(calls[0]).ConfigureAwait(false);
            return;
        }

        try
        {
            RedisKey[] keys = [.. calls.SelectMany(static call => call.Keys)];
            RedisValue[] arguments = [.. calls.SelectMany(static call => call.Arguments)];
            var replies = await RunAsync(calls[0].Deployment, keys, arguments).ConfigureAwait(false);
            for (var i = 0; i < calls.Count; i++)
            {
                Complete(calls[i], replies[i]);
            }
        }
        catch (Exception e)
            when (e is RedisServerException or ArgumentException && RedisFailure.Of(e) == RedisFailureKind.Final)
        {
            // The group was refused as a whole, for example because the user has no permission for one of its keys.
            _needsOneSlot |= e.HasCode("CROSSSLOT");
            foreach (var call in calls)
            {
                _ = SendAloneAsync(call);
            }
        }
        catch (Exception e)
        {
            Interlocked.Add(ref _pendingCalls, -calls.Count);
            foreach (var call in calls)
            {
                call.Completion.SetException(e);
            }
        }
    }

    private void Complete(Call call, RedisResult reply)
    {
        var hasFailed = reply.Length == 2 && (string?)reply[0] == "failed";
        var error = hasFailed ? RedisFailure.OfReply((string)reply[1]!) : null;
        if (error is not null && (script.Repeatable || RedisFailure.Of(error) == RedisFailureKind.NotApplied))
        {
            // Alone, the call is retried during a failover, and otherwise fails with the usual exception.
            _ = SendAloneAsync(call);
            return;
        }

        Interlocked.Decrement(ref _pendingCalls);
        if (error is null)
        {
            call.Completion.SetResult(reply);
        }
        else
        {
            call.Completion.SetException(error);
        }
    }

    private async Task SendAloneAsync(Call call)
    {
        try
        {
            var reply = await CallAloneAsync(call.Deployment, call.Keys, call.Arguments).ConfigureAwait(false);
            call.Completion.SetResult(reply);
        }
        catch (Exception e)
        {
            call.Completion.SetException(e);
        }
    }

    private sealed class Call(RedisDeployment deployment, RedisKey[] keys, RedisValue[] arguments)
        : IValueTaskSource<RedisResult>
    {
        // Without this, one caller's code would run before the other callers get their replies.
        public ManualResetValueTaskSourceCore<RedisResult> Completion = new() { RunContinuationsAsynchronously = true };

        public RedisDeployment Deployment => deployment;

        public RedisKey[] Keys => keys;

        public RedisValue[] Arguments => arguments;

        public RedisResult GetResult(short token) => Completion.GetResult(token);

        public ValueTaskSourceStatus GetStatus(short token) => Completion.GetStatus(token);

        public void OnCompleted(
            Action<object?> continuation,
            object? state,
            short token,
            ValueTaskSourceOnCompletedFlags flags)
            => Completion.OnCompleted(continuation, state, token, flags);
    }
}
