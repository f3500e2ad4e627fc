using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Combines the calls of a script that wait for the replicas at one level of durability. Safe for concurrent use.</summary>
internal sealed class DurableScriptGroup(RedisScript script, DurableWriter writer, Durability level) : ScriptGroup(script, s_maxDelay)
{
    // Disks and replicas often need more than a millisecond. A group that is sent earlier only waits for the previous WAIT.
    private static readonly TimeSpan s_maxDelay = TimeSpan.FromMilliseconds(10);

    protected override ValueTask<RedisResult> RunAsync(RedisPrimary primary, RedisKey[] keys, RedisValue[] arguments)
        => writer.WriteAsync(primary, Script, keys, arguments, level, isUnchanged: null, span: null, CancellationToken.None);

    protected override Exception? FailureOfCall(Exception ofGroup, int index)
    {
        if (ofGroup is not NotDurableException notDurable)
        {
            return base.FailureOfCall(ofGroup, index);
        }

        // The primary has run all calls, and each caller decides by its own reply.
        var reply = notDurable.Result[index];
        if (ErrorIn(reply) is not { } error)
        {
            return notDurable.WithResult(reply);
        }

        return MayRunAgain(error) ? null : error;
    }
}
